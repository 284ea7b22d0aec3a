"""Install the web interface of Incus on all members (`incus.web_ui`)."""

import asyncio
from pathlib import Path
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Rollout
from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.incus import daemon
from meshctl.services.systemd.removal import erase, give_back, present, present_anywhere
from meshctl.topology import Node

from . import files

DROP_IN = "/etc/systemd/system/incus.service.d/meshctl-ui.conf"
_FETCH = Path(__file__).with_name("fetch.py").read_bytes()
_RESTART = 180.0
_INCUS_CLIENTS = (
    *("ceph_vm", "floating", "healing", "incus_images", "lan"),
    *("monitoring", "names", "smoke", "timers", "ups"),
)


class IncusUiRole(Role):
    """The role for the web interface."""

    name: ClassVar[str] = "incus_ui"
    summary: ClassVar[str] = "every member serves the web interface of Incus, if it is configured"
    needs: ClassVar[frozenset[str]] = frozenset({"incus"})
    rollout: ClassVar[Rollout] = Rollout.ONE_BY_ONE
    carries: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether the topology has the web interface."""
        return bool(self.topology.incus.web_ui)

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the interface that meshctl installed."""
        return await present_anywhere(cluster, files.ORIGIN, DROP_IN)

    def further_needs(self) -> frozenset[str]:
        """Wait for the roles whose requests a restart of Incus would interrupt."""
        return frozenset(_INCUS_CLIENTS if self.topology.incus.web_ui else ())

    def render(self, node: Node) -> Files:
        """Return the drop-in that tells Incus where the interface is."""
        del node
        drop_in = f"# {HEADER}\n[Service]\nEnvironment=INCUS_UI={files.DIRECTORY}\n"
        return {DROP_IN: text(drop_in)} if self.topology.incus.web_ui else {}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install the interface and restart Incus if it does not serve it yet, or remove the interface."""
        del cluster
        if not self.topology.incus.web_ui:
            await uninstall(host, reason="the topology has no web interface")
            return
        await files.install(host, self.topology)
        changed, fault = await asyncio.gather(host.put(self.render(node)), self._fault(node, host))
        if changed or fault:
            await host.run(["systemctl", "daemon-reload"], reason="Incus' unit has changed")
        if fault:
            reason = "Incus looks for its web interface only when it starts; instances keep running"
            await daemon.restart(host, reason=reason, seconds=_RESTART)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every member returns the interface's start page."""
        faults = await cluster.each(self._fault) if self.topology.incus.web_ui else {}
        what, advice = (
            "Incus does not serve its web interface",
            bootstrap_first("Run bootstrap. Check that nothing else sets INCUS_UI."),
        )
        return [
            Problem(name, what, f"{files.DIRECTORY}/index.html", fault, "systemctl cat incus.service", advice)
            for name, fault in faults.items()
            if fault
        ]

    async def _fault(self, node: Node, host: Host) -> str:
        words = [str(node.loopback), str(self.topology.incus.port), f"{files.DIRECTORY}/index.html"]
        return (await host.query(["python3", "-IS", "-", *words], stdin=_FETCH)).stdout


async def uninstall(host: Host, *, reason: str) -> None:
    """Delete the interface if meshctl installed it. Incus needs no restart for this."""
    found = await present(host, files.ORIGIN, DROP_IN)
    if files.ORIGIN in found:
        await erase(host, files.DIRECTORY, reason=reason)
    if DROP_IN in found:
        await give_back(host, [DROP_IN], reason=reason)
        await host.run(["systemctl", "daemon-reload"], reason=reason)
