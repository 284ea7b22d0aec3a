"""The `reboot` command, which reboots one host at a time.

A reboot starts only if the cluster is healthy and the time is within the optional maintenance window.
"""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Move
from meshctl.contract.role import Role
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import host_step, in_turn
from meshctl.host.base import Host
from meshctl.operations import power, single_host
from meshctl.operations.forecast import forecast
from meshctl.operations.gates import health_gate
from meshctl.operations.maintenance import (
    cleanup_steps,
    drain_steps,
    restore_steps,
    return_instances_steps,
    set_maintenance_steps,
    survival_check,
    watch_step,
)
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.operations.window import Window
from meshctl.topology import Node


def steps(roles: Sequence[Role], node: Node, *drained: Step) -> list[Step]:
    """Return the steps that check and drain one host and then return it to service.

    `drained` contains the steps to run, in order, while the host is drained.
    """
    return in_turn(
        survival_check(roles, node),
        watch_step(node),
        set_maintenance_steps(roles, node),
        drain_steps(roles, node),
        *drained,
        watch_step(node, "rewatch"),  # A reboot ends the watch, but `noup` still holds the OSDs down.
        restore_steps(roles, node),
        health_gate(roles, node),
    )


def cycle(session: Session, node: Node) -> list[Step]:
    """Return all steps of one host's reboot."""

    async def reboot(node: Node, host: Host, _cluster: Cluster) -> None:
        if session.lease:
            await power.reboot(host, session.machines[node.name], session.lease)

    if session.cluster.topology.is_single_host:
        return single_host.reboot_steps(session, node)
    return steps(session.roles, node, host_step(node, "reboot", reboot))


@dataclass
class RebootHosts(Operation):
    """The operation that reboots the selected hosts, and records which were rebooted and which remain."""

    nodes: Sequence[Node]
    window: Window | None = None
    if_needed: bool = False
    reasons: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The reasons why each host needs a reboot. They are collected only if `if_needed` is set."""
    rebooted: dict[str, float] = field(default_factory=dict)
    """The duration of each host's reboot in seconds, from the first safety check to the last health check."""
    _boot_ids: Mapping[str, str] = field(default_factory=dict, init=False)
    _begun: dict[str, float] = field(default_factory=dict, init=False)
    """The time on the monotonic clock at which the run turned to each host."""

    async def foresee(self, cluster: Cluster) -> list[Move]:
        """Select the hosts to reboot, and return the planned instance migrations.

        Hosts that are already evacuated, for example by an interrupted run, are rebooted first. Otherwise their
        instances would have to be migrated back and then evacuated again.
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
        """Clean up after interrupted runs, and reboot one host at a time.

        The hosts are selected again first, because their state may have changed before the cluster was locked.
        """
        if not self._begun:
            await self._choose(session.cluster)
        roles, nodes = session.roles, session.cluster.topology.nodes
        booted = await self._hosts_booted_meanwhile(session.cluster)
        each = {
            node.name: return_instances_steps(roles, [node]) if node.name in booted else cycle(session, node)
            for node in self.nodes
            if node.name not in self.rebooted
        }
        last = return_instances_steps(roles, [node for node in nodes if node not in self.nodes])
        report = await self.one_by_one(session, cleanup_steps(roles, nodes), each, last)
        return replace(report, notes=(*report.notes, *self._notes()))

    async def _hosts_booted_meanwhile(self, cluster: Cluster) -> set[str]:
        """Return the hosts that this run rebooted before it lost a connection. They are not rebooted twice."""
        now = await cluster.each(lambda _node, host: power.boot_id(host), self.nodes)
        self._boot_ids = self._boot_ids or now
        return {name for name in self._begun if now[name] != self._boot_ids[name]}

    async def one_by_one(self, session: Session, first: Part, each: Mapping[str, Part], last: Part = ()) -> Report:
        """Run each host's steps in turn until one fails or the maintenance window closes.

        Nothing is changed if there is no host to reboot or the window is already closed. A host that the run began
        with before it lost a connection is finished even if the window has closed since.
        """
        parts = Parts(session, (first, *each.values(), *([last] if last else [])))
        if (self._begun or (each and self._may_start(parts))) and await parts.one(first):
            for name, part in each.items():
                if name not in self._begun and not self._may_start(parts):
                    break
                started = self._begun.setdefault(name, time.monotonic())
                if not await parts.one(part):
                    break
                self.rebooted[name] = time.monotonic() - started
            else:
                await parts.each([last] if last else [])
        return parts.end()

    def _may_start(self, parts: Parts) -> bool:
        if self.window is None or self.window.open:
            return True
        parts.notes[f"the maintenance window {self.window} is closed"] = None
        return False

    @property
    def remaining(self) -> list[str]:
        """The hosts whose reboot was not started or not completed."""
        return [node.name for node in self.nodes if node.name not in self.rebooted]

    def _notes(self) -> list[str]:
        """Return the report's notes about which hosts were rebooted and which were not."""
        if not self.nodes:
            return ["no host needs a reboot"]
        done = [f"{name} rebooted in {seconds:.0f} s" for name, seconds in self.rebooted.items()]
        why = [f"{name}: {', '.join(reasons)}" for name, reasons in self.reasons.items() if name in self.rebooted]
        left = [f"not rebooted: {', '.join(self.remaining)}"] if self.remaining else []
        return [*done, *why, *left]

    def as_json(self) -> dict[str, Any]:
        """Return the rebooted hosts with their durations, and the remaining hosts, for the JSON report."""
        return {
            "rebooted": [{"host": name, "seconds": round(seconds, 3)} for name, seconds in self.rebooted.items()],
            "remaining": self.remaining,
            "needed": {name: list(why) for name, why in self.reasons.items()},
        }
