"""Pass the state of the patch panel's ports on to a host that runs in QEMU.

A veth device loses its carrier when its peer goes down. QEMU ignores the state of a tap device, so the host's
supervisor tells it with the QMP command `set_link`.
"""

import asyncio
import errno
import json
import socket
from collections.abc import Mapping
from typing import Any

from meshctl.lab.names import lab_namespace
from meshctl.lab.network import wiring
from meshctl.lab.network.kernelnet import change_socket
from meshctl.lab.network.netns import acall_in
from meshctl.lab.plan import HostPlan, LabPlan

HANDSHAKE = b'{"execute": "qmp_capabilities"}\n'
"""The command that QEMU requires before any other."""


def port_states(host: HostPlan, present: Mapping[str, dict[str, Any]]) -> dict[str, bool]:
    """Return for each of the host's patch panel ports whether it exists and is up."""
    return {nic.panel: nic.panel in present and wiring.is_up(present[nic.panel]) for nic in host.nics}


def link_commands(before: Mapping[str, bool], after: Mapping[str, bool]) -> bytes:
    """Return a QMP command for each port whose state has changed."""
    changed = [{"name": port, "up": up} for port, up in after.items() if before.get(port) != up]
    return "".join(json.dumps({"execute": "set_link", "arguments": link}) + "\n" for link in changed).encode()


async def follow(lab: LabPlan, host: HostPlan, qmp: asyncio.StreamWriter) -> None:
    """Keep the carrier of each of the host's NICs equal to the state of its port, until the task is cancelled."""
    known: dict[str, bool] = {}
    with await acall_in(lab_namespace(lab.name), change_socket) as changes:
        while True:
            states = port_states(host, await wiring.links(lab.name))
            qmp.write(link_commands(known, states))
            known = states
            await _next_change(changes)


async def _next_change(changes: socket.socket) -> None:
    """Wait until a link changes, and discard the other pending messages, because all links are read again."""
    try:
        await asyncio.get_running_loop().sock_recv(changes, 1)
        while changes.recv(1):
            pass
    except OSError as error:
        if error.errno not in {errno.EAGAIN, errno.ENOBUFS}:  # The socket is empty, or it has overflowed.
            raise
