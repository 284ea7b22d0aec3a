"""The ovn role, which runs both clustered databases and northd on the voters, and a chassis on every host."""

import asyncio
from collections.abc import Awaitable, Mapping
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import central, chassis, demotion, gate, schemas
from .checks import ovn_problems, port_problem, unknown_chassis
from .creation import creators, damaged_files
from .databases import CENTRAL, NORTHD, central_options, databases
from .parse import Store

OPTIONS = "/etc/default/ovn-central"
DROP_IN = f"/etc/systemd/system/{NORTHD}.d/meshctl.conf"
"""The systemd drop-in for northd.

meshctl writes this file before it changes any database, so the file also shows that meshctl set up OVN on the host.
"""


class Ovn(Role):
    """The role that configures OVN's databases, northd and ovn-controller."""

    name: ClassVar[str] = "ovn"
    summary: ClassVar[str] = "OVN's clustered databases over TLS, with every host as a chassis"
    needs: ClassVar[frozenset[str]] = frozenset({"frr", "pki", "firewall"})
    poll: ClassVar[float] = 0.1

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        first = topology.voters[0].name
        self._founders = {database.letter: first for database in databases(topology)}
        self._stores: Mapping[str, Mapping[str, Store]] = {}
        self._packaged: Mapping[str, schemas.Versions | None] = {}
        self._one_demotion, self._one_conversion = asyncio.Lock(), asyncio.Lock()

    def render(self, node: Node) -> Files:
        """Return ovn-ctl's options, the drop-in for northd's unit, and the file with the chassis id."""
        env = environment(__package__)
        options = central_options(self.topology, node)
        return {
            OPTIONS: text(env.get_template("ovn-central.j2").render(options=options)),
            DROP_IN: text(env.get_template("northd.conf.j2").render()),
            # At boot, ovs-ctl overwrites the system-id in the database with the contents of this file.
            "/etc/openvswitch/system-id.conf": text(f"{node.name}\n"),
        }

    async def prepare(self, cluster: Cluster) -> None:
        """Find the existing database clusters, and choose a host to create each missing cluster.

        Raises RefusedError if meshctl did not create a host's OVN configuration, if a database belongs to a different
        cluster, or if data would be lost.
        """
        file = databases(self.topology)[0].file
        voters = [node for node in self.topology.voters if node.name in cluster.hosts]
        self._stores, self._packaged = await asyncio.gather(
            cluster.each(
                lambda _, host: _refuse_foreign_ovn(
                    host, central.read_stores(host, self.topology), OPTIONS, DROP_IN, file
                )
            ),
            cluster.each(lambda _, host: schemas.if_available(schemas.packaged(host, self.topology)), voters),
        )
        self._founders = creators(self.topology, self._stores)
        for name, file in damaged_files(self.topology, self._stores):
            cluster.note(
                f"{name}: {file} can't be read, possibly because power was lost while it was created. "
                "It will be replaced, and a copy kept as "
                f"{file}.standalone-CHECKSUM"
            )

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Set up both databases in parallel, then start northd and ovn-controller.

        If those daemons started first, they would fail to connect and wait several seconds before retrying.
        """
        stores = self._stores.get(node.name) or await central.read_stores(host, self.topology)
        seen, switch, served, _ = await asyncio.gather(
            central.read_state(host, self.topology, stores),
            chassis.read_switch(host),
            schemas.if_available(schemas.served(host, self.topology)),
            central.erase_drafts(host, self.topology),
        )
        if not node.voter:
            await self._remove_servers(node, stores, cluster)
        written = await host.put(self.render(node))
        if asleep := [unit for unit in seen.asleep if node.voter or unit != CENTRAL]:
            await host.run(["systemctl", "enable", *asleep], reason="OVN would not start at boot")
        if not node.voter:
            await chassis.converge(host, self.topology, node, switch, seen)
            return
        own = central.Central(host, node, self.topology)
        await together(
            own.ready_northd(seen.northd, rewritten=DROP_IN in written),
            *(
                own.converge(database, seen.servers[database.letter], cluster.hosts[self._founders[database.letter]])
                for database in databases(self.topology)
            ),
        )
        if not all(seen.servers[database.letter].settled(database) for database in databases(self.topology)):
            served = None  # A server that has just joined the cluster has the cluster's schema now.
        await together(
            self._settle_northd(own, seen.northd, served),
            chassis.converge(host, self.topology, node, switch, seen),
        )

    async def _settle_northd(
        self, own: central.Central, northd: central.Northd, served: schemas.Versions | None
    ) -> None:
        """Start northd, or mask it if it is newer than the schemas and another voter may still need the old ones."""
        host = own.host
        packaged = self._packaged.get(host.name) or await schemas.packaged(host, self.topology)
        if schemas.is_newer(packaged, served or await schemas.served(host, self.topology)):
            if any(self._packaged.get(voter.name) != packaged for voter in self.topology.voters):
                await schemas.mask_northd(host)
                return
            async with self._one_conversion:
                await schemas.convert(host, self.topology)
        await (schemas.unmask_northd(host) if northd.unit.masked else own.start_northd(northd))

    async def _remove_servers(self, node: Node, stores: Mapping[str, Store], cluster: Cluster) -> None:
        async with self._one_demotion:
            for database in databases(self.topology):
                await demotion.leave_database(database, stores[database.letter], node, cluster)
        await demotion.stop_central(cluster.host(node), cluster)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check both databases' voters and leaders, the active northd, all chassis and tunnels, and TLS."""
        voters = self.topology.voters
        looks, registered = await asyncio.gather(
            cluster.each(lambda _node, host: gate.read_daemons(host, self.topology)),
            gate.registered_chassis(cluster.host(voters[0]), self.topology),
        )
        problems = list(ovn_problems(self.topology, looks, registered))
        if registered is None:
            problems.append(unknown_chassis(voters[0].name))
        if problems:
            return problems
        running = [node for node in voters if looks[node.name].northd != "masked"]
        ports, outdated = await asyncio.gather(
            cluster.each(lambda node, host: gate.bad_ports(host, node, self.topology), voters),
            cluster.each(lambda _, host: schemas.problems(host, self.topology), running),
        )
        problems = [port_problem(node, *line.split()) for node in voters for line in ports[node.name]]
        return problems + [problem for found in outdated.values() for problem in found]


async def _refuse_foreign_ovn(
    host: Host, reading: Awaitable[Mapping[str, Store]], options: str, mark: str, file: str
) -> Mapping[str, Store]:
    """Raise RefusedError if the host has logical networks or OVN options that meshctl did not create.

    `reading` is a pending query for the state of the database files. It runs concurrently with this function's own
    queries, and its result is returned.

    `options` is the path of ovn-ctl's options file, and `file` is the path of the northbound database. `mark` is the
    path of a marker file. That file exists if meshctl set up OVN on the host, or if the operator has allowed meshctl to
    take over the existing installation.
    """
    stores, read, marked = await asyncio.gather(reading, host.read(options), host.read(mark))
    content = read or ""
    if "by meshctl" in content or marked is not None:
        return stores
    seen = [f"`{line[:80]}` in {options}" for line in content.splitlines() if line.strip() and line[:1] != "#"]
    rows = sum(store.rows for store in stores.values())
    if found := [*([f"{rows} logical switches and routers"] if rows else []), *seen[:1]]:
        raise RefusedError(
            host.name,
            f"the host has an OVN configuration that meshctl did not create: {' and '.join(found)}",
            advice=f"If you do not need it, run `systemctl stop ovn-central; mv {options} {file} /root/`. To adopt its "
            f"networks into the cluster, run `mkdir -p {mark.rpartition('/')[0]} && touch {mark}`. Then try again.",
        )
    return stores
