"""The `shutdown` command, which stops all instances and then powers off all hosts at the same time."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance, Move
from meshctl.contract.role import Role
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Report, Step
from meshctl.engine.executor import Executor
from meshctl.engine.steps import for_cluster, host_step, in_turn
from meshctl.host.base import Host
from meshctl.operations.operation import Operation, Session
from meshctl.topology import Node

DELAY = 3
"""The delay before a host powers off, in seconds. It gives the run time to release its lock."""


def reachable_cluster(cluster: Cluster) -> Cluster:
    """Return the cluster without the hosts that could not be reached."""
    nodes = tuple(node for node in cluster.topology.nodes if node.name in cluster.hosts)
    return replace(cluster, topology=replace(cluster.topology, nodes=nodes))


def steps(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that stop the workloads, beginning with the instances, and then power off the hosts.

    While a host powers off, systemd stops the cluster's daemons in reverse dependency order.
    """
    return in_turn(stop_steps(roles, nodes[0]), (host_step(node, "poweroff", _power_off) for node in nodes))


def stop_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that stop the workloads of all hosts in such a way that they start again at the next boot."""
    able = [(one.name, one.offers.shut_down) for one in reversed(providers(roles, Maintenance)) if one.offers.shut_down]
    return in_turn(
        *(host_step(node, f"{name}.shutdown", for_cluster(work), shown=f"stop {name}") for name, work in able)
    )


async def _power_off(_node: Node, host: Host, _cluster: Cluster) -> None:
    timer = [f"--on-active={host.patience(DELAY)}", "--timer-property=AccuracySec=100ms"]
    await host.run(["systemd-run", "--quiet", *timer, "systemctl", "poweroff"], reason="all instances are stopped")


@dataclass
class Shutdown(Operation):
    """The operation that powers off all reachable hosts."""

    recorded: bool = False
    unreachable: Sequence[str] = ()

    async def foresee(self, cluster: Cluster) -> list[Move]:
        """Return what will happen to the instances."""
        self.unreachable = [node.name for node in cluster.topology.nodes if node.name not in cluster.hosts]
        asked = (one.offers.forecast_shutdown for one in providers(roles_of(cluster.topology), Maintenance))
        return [move for forecast in asked if forecast for move in await forecast(reachable_cluster(cluster))]

    async def run(self, session: Session) -> Report:
        """Run all steps. No host is switched off unless all instances have stopped."""
        cluster = reachable_cluster(session.cluster)
        report = await Executor(session.plan(steps(session.roles, cluster.topology.nodes)), cluster, session.emit).run()
        left_out = (f"{name} could not be reached, and was not switched off" for name in self.unreachable)
        return replace(report, notes=(*report.notes, *left_out))

    def as_json(self) -> dict[str, Any]:
        """Return the unreachable hosts for the JSON report."""
        return {"unreachable": list(self.unreachable)}
