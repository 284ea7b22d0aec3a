"""Configure links with netplan's networkd backend, in one YAML file next to the operator's files."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import ClassVar

from meshctl.host.base import Files, Host, Result, text
from meshctl.services.network import networkd
from meshctl.services.parsing import parse_output
from meshctl.services.templates import environment
from meshctl.topology import Node

from .networkd import START
from .parse import Link, devices_configured_before
from .renderer import Change, ProgramState, Renderer
from .wanted import Device, devices, options

PATH = "/etc/netplan/90-meshctl.yaml"
"""The path of meshctl's netplan file.

netplan reads files in name order, so this file overrides those of the installer (`00-*`) and cloud-init (`50-*`).
"""

_TIMES = f'stat -c "%.9Z %n" {PATH} /run/systemd/netif/links/* 2>/dev/null; :'

_TEMPLATES = environment(__package__)
GENERATE = ("sh", "-c", "umask 022 && netplan generate")
"""With a strict umask, netplan 1.2 writes files that networkd cannot read, and all NICs lose their addresses."""


class Netplan(Renderer):
    """The renderer for netplan, which runs `netplan generate` and reconfigures only the mesh's devices."""

    name: ClassVar[str] = "netplan"
    program: ClassVar[str] = "netplan"
    touches_all_nics: ClassVar[bool] = True  # `netplan generate` writes the files of all NICs anew.

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the netplan file. Its mode is 0600, because netplan warns about files that other users can read."""
        template = _TEMPLATES.get_template("netplan.yaml.j2")
        ids = {device.name: device.origin.name for device in devices if device.origin}
        return {PATH: text(template.render(node=node, devices=devices, ids=ids, bond_words=_bond), mode=0o600)}

    async def look(self, node: Node, host: Host, links: Mapping[str, Link]) -> ProgramState:
        """Return the state of systemd-networkd, the backend that netplan itself enables at boot."""
        state, times = await asyncio.gather(
            host.query(["systemctl", "is-active", "systemd-networkd.service"], ok=None),
            host.query(["sh", "-c", _TIMES]),
        )
        running = state.stdout.strip() in {"active", "activating", "reloading"}
        return ProgramState(ready=running, late=_pending_devices(node, host, times, links))

    async def late(self, node: Node, host: Host, links: Mapping[str, Link]) -> Sequence[str]:
        """Return the devices that systemd-networkd has not configured since the netplan file was written."""
        return _pending_devices(node, host, await host.query(["sh", "-c", _TIMES]), links)

    async def activate(self, host: Host, change: Change) -> None:
        """Generate systemd-networkd's files and reconfigure the mesh's devices.

        This avoids `netplan apply`, which would also restart unrelated devices, and `netplan try`, which needs a
        terminal.
        """
        if change.written or change.sight.late:
            await host.run(GENERATE, reason=f"{PATH} has not been converted for networkd yet")
        if not change.sight.ready:
            await host.run(["sh", "-c", START], reason="systemd-networkd is not running yet")
            return
        await networkd.reload(host, reason="systemd-networkd has not read netplan's files yet")
        names = [device.name for device in change.devices if device.name in change.links or device.virtual]
        await host.run(["networkctl", "reconfigure", *names], reason="; ".join(change.drift.values()) or "new settings")


_WORDS = {
    "mode": "mode",
    "miimon": "mii-monitor-interval",
    "xmit_hash_policy": "transmit-hash-policy",
    "lacp_rate": "lacp-rate",
    "min_links": "min-links",
}


def _bond(device: Device) -> list[tuple[str, str]]:
    """Return a bond's parameters under the names that netplan uses."""
    primary = [("primary", device.primary)] if device.primary else []
    return [*((_WORDS[key], value) for key, value in options(device)), *primary]


def _pending_devices(node: Node, host: Host, times: Result, links: Mapping[str, Link]) -> list[str]:
    indexes = {device.name: links[device.name].index for device in devices(node) if device.name in links}
    return parse_output(
        host.name, times.argv, partial(devices_configured_before, indexes=indexes, path=PATH), times.stdout
    )
