"""The steps that reboot the only host of a cluster. No other host can take over, so its instances stop meanwhile."""

from collections.abc import Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance, refuse_what_does_not_fit
from meshctl.contract.role import Role
from meshctl.engine.abilities import providers
from meshctl.engine.events import Step
from meshctl.engine.steps import for_cluster, host_step, in_turn
from meshctl.host.base import Host
from meshctl.operations import power
from meshctl.operations.forecast import forecast
from meshctl.operations.gates import health_gate
from meshctl.operations.operation import Session
from meshctl.operations.shutdown import stop_steps
from meshctl.topology import Node

OUTAGE = "This is the only host, so all instances are down until it has rebooted."


def reboot_steps(session: Session, node: Node) -> list[Step]:
    """Return the steps that stop the workloads in order, reboot the host, and wait until the workloads run again."""

    async def check(cluster: Cluster) -> None:
        refuse_what_does_not_fit(await forecast(cluster, [node], [node]), cluster.topology)

    async def reboot(_node: Node, host: Host, _cluster: Cluster) -> None:
        if session.lease:
            await power.reboot(host, session.machines[node.name], session.lease)

    return in_turn(
        host_step(node, "startable", for_cluster(check), shown="instances can start again"),
        stop_steps(session.roles, node),
        host_step(node, "reboot", reboot),
        health_gate(session.roles, node),
        _started_steps(session.roles, node),
    )


def _started_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    able = [(one.name, one.offers.wait_until_started) for one in providers(roles, Maintenance)]
    return [host_step(node, f"{name}.start", for_cluster(wait), shown=f"start {name}") for name, wait in able if wait]
