"""OVN: two clustered databases and northd on every host, all over TLS, and every host a chassis."""

import asyncio
from collections.abc import Mapping
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import central, chassis, foreign, gate
from .databases import NORTHD, central_options, databases
from .founding import creators, damaged
from .judge import judge, port_problem, unknown_chassis
from .parse import Store

OPTIONS = "/etc/default/ovn-central"
DROP_IN = f"/etc/systemd/system/{NORTHD}.d/meshctl.conf"
"""Written before anything else of OVN: a host without it has no OVN, or one that meshctl did not make."""


class Ovn(Role):
    """OVN's databases, northd, and ovn-controller."""

    name: ClassVar[str] = "ovn"
    summary: ClassVar[str] = "OVN's clustered databases over TLS, and every host a chassis"
    needs: ClassVar[frozenset[str]] = frozenset({"frr", "pki", "firewall"})
    poll: ClassVar[float] = 0.1

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        first = topology.nodes[0].name
        self._founders = {database.letter: first for database in databases(topology)}
        self._stores: Mapping[str, Mapping[str, Store]] = {}

    def render(self, node: Node) -> Files:
        """ovn-ctl's options, the change to northd's unit, and the chassis id."""
        env = environment(__package__)
        options = central_options(self.topology, node)
        return {
            OPTIONS: text(env.get_template("ovn-central.j2").render(options=options)),
            DROP_IN: text(env.get_template("northd.conf.j2").render()),
            # Not only in the database: at boot, ovs-ctl sets the database's system-id from this file.
            "/etc/openvswitch/system-id.conf": text(f"{node.name}\n"),
        }

    async def prepare(self, cluster: Cluster) -> None:
        """Find out which clusters exist, and which hosts create those that don't.

        Raises RefusedError for an OVN that meshctl didn't make, when a database belongs to another cluster, or
        when data would be lost.
        """
        file = databases(self.topology)[0].file
        self._stores = await cluster.each(
            lambda _, host: foreign.refused(host, central.look_at_stores(host, self.topology), OPTIONS, DROP_IN, file)
        )
        self._founders = creators(self.topology, self._stores)
        for name, file in damaged(self.topology, self._stores):
            cluster.note(
                f"{name}: {file} can't be read, as after a power loss while it was made. It is replaced, and kept as "
                f"{file}.standalone-CHECKSUM"
            )

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Databases first, both at once; then northd and the controller: too early they fail and wait for seconds."""
        stores = self._stores.get(node.name) or await central.look_at_stores(host, self.topology)
        seen, switch, _ = await asyncio.gather(
            central.look(host, self.topology, stores), chassis.look(host), central.erase_drafts(host, self.topology)
        )
        written = await host.put(self.render(node))
        if seen.asleep:
            await host.run(["systemctl", "enable", *seen.asleep], reason="OVN would not start at boot")
        own = central.Central(host, node, self.topology)
        await together(
            own.ready_northd(seen.northd, rewritten=DROP_IN in written),
            *(
                own.converge(database, seen.servers[database.letter], cluster.hosts[self._founders[database.letter]])
                for database in databases(self.topology)
            ),
        )
        await together(
            own.start_northd(seen.northd),
            chassis.converge(host, self.topology, node, switch, seen),
        )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """N voters and one leader twice, northd active once, every chassis registered once, and no port without TLS."""
        looks, registered = await asyncio.gather(
            cluster.each(lambda _node, host: gate.look(host, self.topology)),
            gate.registered(cluster.leader, self.topology),
        )
        problems = list(judge(self.topology, looks, registered))
        if registered is None:
            problems.append(unknown_chassis(cluster.leader.name))
        if problems:
            return problems
        ports = await cluster.each(lambda node, host: gate.bad_ports(host, node, self.topology))
        return [port_problem(node, *line.split()) for node in self.topology.nodes for line in ports[node.name]]
