# ruff: noqa: ASYNC240  (checking a few local paths takes microseconds; a thread for each would cost more)
"""Switch a lab host's Open vSwitch to the userspace datapath if the kernel lacks the `openvswitch` module.

The roles see no difference. The shim runs in the host's supervisor and works through the host's namespaces. It installs
nothing on the host, and takes effect as soon as the host runs Open vSwitch.

1. It moves every new bridge to the userspace datapath, because Incus creates bridges with the kernel datapath.
2. It connects tunnels to the cables (`underlay.py`), because userspace OVS sends only through its own ports.
"""

import asyncio
import contextlib
import json
import socket
from pathlib import Path
from typing import Any

from meshctl.lab.hosts.machines import leader
from meshctl.lab.names import host_namespace
from meshctl.lab.network import ovsdb
from meshctl.lab.network.kernelnet import change_socket, stop_tx_offload
from meshctl.lab.network.netns import acall_in
from meshctl.lab.network.underlay import Underlay
from meshctl.lab.plan import HostPlan, LabPlan
from meshctl.lab.proc import run

_POLL_SECONDS = 0.1
_SETTLE = 0.01
_OFFLOADING_KINDS = ("tun", "veth")
"""The device types that pass packets to OVS: its own ports, and veth pairs to instances and Linux bridges."""


class Shim:
    """A task that keeps one host's OVS bridges on the userspace datapath until the host shuts down."""

    def __init__(self, lab: LabPlan, host: HostPlan) -> None:
        self._lab = lab
        self._host = host
        self._namespace = host_namespace(lab.name, host.name)
        self._event = asyncio.Event()
        self._seen: set[int] = set()

    async def run(self) -> None:
        """Maintain the host's bridges whenever its Open vSwitch is running, until the task is cancelled."""
        changes = await acall_in(self._namespace, change_socket)
        loop = asyncio.get_running_loop()
        loop.add_reader(changes, self._drain, changes)
        try:
            while True:
                database = await self._socket()
                underlay = Underlay(self._lab, self._host, root=database.parents[2])
                with contextlib.suppress(OSError):  # Retry if OVS is not listening yet or has just stopped.
                    async with ovsdb.connected(database, self._event.set) as (ovs, listening):
                        await self._maintain_bridges(ovs, listening, underlay)
                await asyncio.sleep(_POLL_SECONDS)
        finally:
            loop.remove_reader(changes)
            changes.close()

    async def _socket(self) -> Path:
        """Wait until the host has an OVS database socket, and return its path under /proc/PID/root."""
        while True:
            if pid := leader(self._lab.name, self._host.name):
                path = Path(f"/proc/{pid}/root/run/openvswitch/db.sock")
                while path.parents[3].exists():
                    if path.exists():
                        return path
                    await asyncio.sleep(_POLL_SECONDS)
            await asyncio.sleep(_POLL_SECONDS)

    def _drain(self, changes: socket.socket) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                try:
                    changes.recv(65536)
                except OSError as e:
                    if isinstance(e, BlockingIOError):
                        raise
                    break  # The socket overflowed. That is harmless, because all links are read again.
        self._event.set()

    async def _maintain_bridges(self, ovs: ovsdb.Database, listening: asyncio.Task[None], underlay: Underlay) -> None:
        await ovs.transact(ovsdb.set_external_id("ovn-bridge-datapath-type", "netdev"))
        self._event.set()
        while not listening.done():
            waiting = asyncio.create_task(self._event.wait())
            await asyncio.wait({waiting, listening}, return_when=asyncio.FIRST_COMPLETED)
            waiting.cancel()
            self._event.clear()
            if not listening.done():
                await self._converge(ovs, underlay)
                await asyncio.sleep(_SETTLE)  # changes come in bursts

    async def _converge(self, ovs: ovsdb.Database, underlay: Underlay) -> None:
        wrong = [name for name, kind in ovs.bridges.items() if kind != "netdev"]
        if wrong:
            await ovs.transact(*(ovsdb.set_netdev(name) for name in wrong))
        links = await self._links()
        await self._stop_offloads(links)
        await underlay.converge(ovs, links)

    async def _links(self) -> dict[str, dict[str, Any]]:
        output = await run(["ip", "-n", self._namespace, "-d", "-j", "address", "show"])
        return {link["ifname"]: link for link in json.loads(output or "[]") if link}

    async def _stop_offloads(self, links: dict[str, dict[str, Any]]) -> None:
        """Turn off checksum offload on every new device through which the kernel passes packets to OVS.

        This also covers the NICs of instances. Such a NIC is a veth device that stays in the host's namespace until the
        instance starts, and it keeps the setting when it moves into the instance.
        """
        for name, link in links.items():
            if link.get("linkinfo", {}).get("info_kind") in _OFFLOADING_KINDS and link["ifindex"] not in self._seen:
                with contextlib.suppress(OSError):  # The device may have just been removed.
                    await acall_in(self._namespace, lambda nic=name: stop_tx_offload(nic))  # type: ignore[misc]
                self._seen.add(link["ifindex"])
