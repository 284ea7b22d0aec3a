"""Install the gateway watch service, which keeps gateways and backends on the hosts that can serve.

The source code of the service is in `meshctl/agent/gateway/`.
"""

from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.northbound import remote_options
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.systemd.units import Unit, units
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.duties import has_witness

UNIT = "meshctl-gateway-watch.service"
JOURNAL = f"journalctl -u {UNIT}"


def is_needed(topology: Topology) -> bool:
    """Return whether the gateway watch service is needed, which is the case if the topology has an uplink.

    Even a single host needs the service, because it also makes OVN routers expire the MAC addresses that they learn.
    A cluster with a witness always needs it, because other networks can serve as uplinks too.
    """
    return topology.uplink is not None or has_witness(topology)


class GatewayWatchRole(Role):
    """The role that installs the gateway watch service, or removes it if the topology has no uplink."""

    name: ClassVar[str] = "gateway_watch"
    summary: ClassVar[str] = "the gateway of the OVN networks moves away from a host whose uplink has no carrier"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "ovn"})
    carries: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether the topology has an uplink whose gateway can move."""
        return is_needed(self.topology)

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the service."""
        return await present_anywhere(cluster, resident.unit_file(UNIT))

    def render(self, node: Node) -> Files:
        """Return the systemd unit of the gateway watch service."""
        if node.witness or not is_needed(self.topology):
            return {}
        witnesses = (one.name for one in self.topology.nodes if one.witness)
        command = agent.command(self.topology, "watch-gateway", node.name, node.uplink_plug or "lo", *witnesses)
        template = environment(__package__).get_template("watch.service.j2")
        nbctl, sbctl = remote_options(self.topology, node), remote_options(self.topology, node, southbound=True)
        unit = template.render(
            command=command, nbctl=nbctl, sbctl=sbctl, watchdog=resident.watchdog_settings(self.topology)
        )
        return {resident.unit_file(UNIT): text(unit)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and start the service, or remove it if the host has no uplink."""
        cluster.harmless()
        if files := self.render(node):
            await agent.run_service(host, UNIT, files)
        else:
            await agent.remove_service(host, UNIT, reason="the host has no uplink")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the service is running on every host that is no witness."""
        found = await cluster.each(lambda _node, host: read_unit(host)) if is_needed(self.topology) else {}
        installed = {name: unit.installed for name, unit in found.items() if not self.topology.node(name).witness}
        resident.note_missing(cluster, UNIT, installed)
        return [one for name, unit in found.items() for one in problems(name, unit)]


async def read_unit(host: Host) -> Unit:
    """Return the state of the service on a host."""
    return (await units(host, UNIT, files=False))[UNIT]


def problems(host: str, unit: Unit) -> list[Problem]:
    """Return a problem if the service is installed but not running."""
    if unit.active or not unit.installed:
        return []
    what, advice = (
        "the host would remain the gateway if its uplink failed",
        bootstrap_first("Run bootstrap to start the service."),
    )
    return [Problem(host, what, f"{UNIT} active", unit.state, JOURNAL, advice, unit=UNIT)]
