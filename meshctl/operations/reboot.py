"""`reboot`: one host after the other, each only when the cluster is whole and the window is open."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Move
from meshctl.contract.role import Role
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import in_turn, on
from meshctl.host.base import Host
from meshctl.operations import power
from meshctl.operations.forecast import forecast
from meshctl.operations.gates import healthy
from meshctl.operations.maintenance import drains, leftovers, restores, returns, sets_maintenance, survives
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.operations.window import Window
from meshctl.topology import Node


def steps(roles: Sequence[Role], node: Node, *drained: Step) -> list[Step]:
    """One host, from the question whether it may go to the last gate. `drained`: what happens meanwhile, in turn."""
    return in_turn(
        survives(roles, node),
        sets_maintenance(roles, node),
        drains(roles, node),
        *drained,
        restores(roles, node),
        healthy(roles, node),
    )


@dataclass
class RebootHosts(Operation):
    """All chosen hosts; afterwards it knows which it rebooted, and which remain."""

    nodes: Sequence[Node]
    window: Window | None = None
    if_needed: bool = False
    reasons: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Why hosts need a reboot, where that was asked."""
    rebooted: dict[str, float] = field(default_factory=dict)
    """Seconds that each host took, from the first question to the last gate."""

    async def foresee(self, cluster: Cluster) -> list[Move]:
        """Choose the hosts, and return what will happen to the instances.

        Hosts whose instances are away go first, so that an interrupted run continues without moving them back.
        """
        await self._choose(cluster)
        if not self.nodes:
            return []
        begun = {move.target for move in await forecast(cluster, [], cluster.topology.nodes)}
        self.nodes = sorted(self.nodes, key=lambda node: node.name not in begun)
        return await forecast(cluster, self.nodes, cluster.topology.nodes)

    async def _choose(self, cluster: Cluster) -> None:
        if self.if_needed:
            self.reasons = await power.hosts_needing_reboot(cluster)
            self.nodes = [node for node in self.nodes if node.name in self.reasons]

    async def run(self, session: Session) -> Report:
        """Look again, now that the hosts are locked, undo what earlier runs left, and reboot one after the other."""
        await self._choose(session.cluster)
        roles, nodes = session.roles, session.cluster.topology.nodes

        async def reboot(node: Node, host: Host, _cluster: Cluster) -> None:
            if session.lease:
                await power.reboot(host, session.machines[node.name], session.lease)

        each = {node.name: steps(roles, node, on(node, "reboot", reboot)) for node in self.nodes}
        last = returns(roles, [node for node in nodes if node not in self.nodes])
        report = await self.one_by_one(session, leftovers(roles, nodes), each, last)
        return replace(report, notes=(*report.notes, *self._notes()))

    async def one_by_one(self, session: Session, first: Part, each: Mapping[str, Part], last: Part = ()) -> Report:
        """As far as it goes. Without a host to reboot, and outside the window, nothing is changed."""
        parts = Parts(session, (first, *each.values(), *([last] if last else [])))
        if each and self._may_start(parts) and await parts.one(first):
            for name, part in each.items():
                started = time.monotonic()
                if not self._may_start(parts) or not await parts.one(part):
                    break
                self.rebooted[name] = time.monotonic() - started
            else:
                await parts.each([last] if last else [])
        return parts.end()

    def _may_start(self, parts: Parts) -> bool:
        if self.window is None or self.window.open:
            return True
        parts.notes[f"the window {self.window} is closed"] = None
        return False

    @property
    def remaining(self) -> list[str]:
        """The hosts that were not rebooted, or not to the end."""
        return [node.name for node in self.nodes if node.name not in self.rebooted]

    def _notes(self) -> list[str]:
        """For people: what was done, and what was not."""
        if not self.nodes:
            return ["no host needs a reboot"]
        done = [f"{name} rebooted in {seconds:.0f} s" for name, seconds in self.rebooted.items()]
        why = [f"{name}: {', '.join(reasons)}" for name, reasons in self.reasons.items() if name in self.rebooted]
        left = [f"not rebooted: {', '.join(self.remaining)}"] if self.remaining else []
        return [*done, *why, *left]

    def as_json(self) -> dict[str, Any]:
        """Hosts that were rebooted with the seconds they took, and those that remain."""
        return {
            "rebooted": [{"host": name, "seconds": round(seconds, 3)} for name, seconds in self.rebooted.items()],
            "remaining": self.remaining,
            "needed": {name: list(why) for name, why in self.reasons.items()},
        }
