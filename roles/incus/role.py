"""Form one Incus cluster of all hosts over their loopbacks, with a storage pool on each host's own disk."""

import asyncio
from collections.abc import Mapping
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Rollout
from meshctl.host.base import Files, Host, text
from meshctl.services import incus as incusapi
from meshctl.services.incus import Member, Resource, creation, daemon, member_duties
from meshctl.services.incus.creation import Wanted
from meshctl.services.systemd.units import reload_if_stale, units
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import (
    adoption,
    api,
    api_service,
    census,
    ceph_wait,
    checks,
    damaged,
    firmware,
    floating,
    forwarding,
    joining,
    member_config,
    proxy,
)
from .census import SERVICE, STARTUP, Census, MemberState
from .sockets import Api, closed_address, sockets

DROP_INS = {f"/etc/systemd/system/{unit}.d/meshctl.conf": f"{unit}.conf.j2" for unit in (SERVICE, STARTUP)}
HELPER_UNITS = (ceph_wait.UNIT, api_service.UNIT)


class IncusRole(Role):
    """The role that creates the Incus cluster on the first host and joins the other hosts one at a time."""

    name: ClassVar[str] = "incus"
    summary: ClassVar[str] = "Incus cluster over the loopbacks; every member sees every other online"
    needs: ClassVar[frozenset[str]] = frozenset({"frr", "ceph_config", "firewall", "incus_packages"})
    """The required roles. A host needs the keyring from `ceph_config` to join a cluster with a pool on Ceph."""
    rollout: ClassVar[Rollout] = Rollout.ONE_BY_ONE
    poll: ClassVar[float] = 0.4
    patience: ClassVar[float] = joining.IN_FLIGHT

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._seed: str | None = None
        self._census = Census(None, {}, {}, frozenset())

    def render(self, node: Node) -> Files:
        """Return the drop-ins for the Incus units and the files of the helper services."""
        env = environment(__package__)
        values = {
            "script": proxy.SCRIPT,
            "environment_file": proxy.ENVIRONMENT_FILE,
            "direct_addresses": proxy.direct_addresses(self.topology),
        }
        drop_ins = {path: text(env.get_template(template).render(values)) for path, template in DROP_INS.items()}
        return {**proxy.files(), **drop_ins, **ceph_wait.files(self.topology), **api_service.files()}

    async def foresee(self, cluster: Cluster) -> None:
        """Refuse a host that cannot join because of pools or networks that meshctl did not create."""
        await member_config.foresee(cluster)

    async def prepare(self, cluster: Cluster) -> None:
        """Find out which hosts are members. Raise RefusedError if a host's Incus is in use or in another cluster."""
        self._census = await census.take_census(cluster)
        self._seed = self._census.seed

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create or join the cluster, after resetting an interrupted join, and create the local pool."""
        found = await self._start_daemons(cluster)
        if node.name in found.proxied:
            await self._adapt_unit(node, host, found)
            await self._restart_without_proxy(node, host, cluster, found)
            await self._converge_member(node, host, cluster, found)
        else:
            await together(self._adapt_unit(node, host, found), self._converge_member(node, host, cluster, found))

    async def _restart_without_proxy(self, node: Node, host: Host, cluster: Cluster, found: Census) -> None:
        """Restart a daemon that was started before its unit exempted the other members from the host's proxy."""
        reason = "Incus sends requests for other members to the proxy in its environment"
        if found.seed and found.states[node.name] is MemberState.MEMBER:
            await api.restart(node, host, cluster.hosts[found.seed], reason)
        else:
            await daemon.restart(host, reason=f"{reason}; instances keep running")

    async def _adapt_unit(self, node: Node, host: Host, found: Census) -> None:
        changed = await host.put(self.render(node))
        seen = await units(host, *HELPER_UNITS)
        if idle := [unit for unit in HELPER_UNITS if not seen[unit].enabled]:  # enabling a unit also reloads systemd
            await host.run(["systemctl", "enable", *idle], reason="these units would not start at boot")
        elif changed:
            await host.run(["systemctl", "daemon-reload"], reason="Incus' units have changed")
        elif node.name in found.unread or any(unit.stale for unit in seen.values()):
            await reload_if_stale(host, *HELPER_UNITS, SERVICE, *census.UNITS, reason="Incus' units have changed")

    async def _converge_member(self, node: Node, host: Host, cluster: Cluster, found: Census) -> None:
        state = found.states[node.name]
        seed, current_api = cluster.hosts[self._seed] if self._seed else None, found.apis.get(node.name)
        if seed and (current_api is None or node.name in found.without_leader) and state is MemberState.MEMBER:
            await damaged.repair(host, seed, cluster)
        if seed and node.witness:  # Otherwise the witness would become a gateway as soon as it joins.
            await member_duties.assign_gateway_roles(self.topology, seed, extend=False)
        if state is not MemberState.MEMBER:
            current_api = await self._admit(state, node, host, cluster, seed) or current_api
        if idle := found.disabled[node.name]:
            # Do this after the join: these units wait for the daemon, which never starts while a join is stuck.
            await _enable(host, idle)
        self._seed = self._seed or node.name
        if current_api:
            await floating.release_port(host, cluster)
            await api.converge(self.topology, node, host, seed or host, current_api)
        if self.topology.incus.virtual_machines and node.name in found.without_vms:
            await firmware.converge(node, host, seed or host)
        if self._seed == node.name:
            await joining.raise_offline_threshold(self.topology, host)
            await self._create_pool(host, cluster)
            await floating.extend_certificate(host, cluster)

    async def _start_daemons(self, cluster: Cluster) -> Census:
        """Start all stopped Incus daemons, and return each host's membership state.

        The daemons are started at the same time, because a single daemon would wait for a quorum.
        """
        if not self._census.states:
            await self.prepare(cluster)
        asleep = [name for name, state in self._census.states.items() if state is MemberState.ASLEEP]
        if asleep:
            await together(*(_enable(cluster.hosts[name], self._census.disabled[name]) for name in asleep))
            await self.prepare(cluster)
        return self._census

    async def _admit(
        self, state: MemberState, node: Node, host: Host, cluster: Cluster, seed: Host | None
    ) -> Api | None:
        """Bring a host into the cluster, and return its API addresses, or None if it was already a member."""
        if state is MemberState.SILENT:
            await joining.await_heartbeat(self.topology, node, host, self.patience)
            return None
        if state is MemberState.UNFINISHED and seed:
            await joining.finish_join(node, host, seed)
            return None
        if state is MemberState.STRAY and seed and await joining.await_earlier_join(cluster, node, seed, self.patience):
            return None
        if state in {MemberState.STRAY, MemberState.LEFTOVER}:
            await joining.reset(node, host, seed if state is MemberState.STRAY else None)
        clients = await api.initial_address(self.topology, node, host)
        if state is MemberState.IN_USE:
            await adoption.record_data(host)
            await adoption.keep_bridge_addresses(host)
            clients = api.kept_address(self.topology, node, self._census.apis[node.name]) or clients
        if seed:
            await joining.join(self.topology, node, host, seed, clients)
        else:
            await joining.create_cluster(self.topology, node, host, clients)
        return Api(clients or joining.address(self.topology, node), await sockets(host))

    async def _create_pool(self, host: Host, cluster: Cluster) -> None:
        """Create the local storage pool.

        If possible, this happens before other hosts join, because Incus then creates the pool on each joining host.
        """
        seen, names = await asyncio.gather(
            incusapi.read(host, incusapi.POOLS, incusapi.pools),
            incusapi.read(host, incusapi.MEMBERS, incusapi.members),
        )
        pool = seen.get(self.topology.incus.local_pool)
        if pool and pool.created_on(names) and await self._is_incomplete(host, pool):
            path = f"/1.0/storage-pools/{pool.name}"
            await incusapi.change(host, "DELETE", path, None, reason=f"{pool.name} is incomplete and empty")
            pool = None
        if pool is None or not pool.created_on(names):
            cleanups = (creation.clear_folder(cluster.hosts[name], self.topology.incus.local_pool) for name in names)
            await together(*cleanups)
            await creation.create_resource(host, self._wanted(list(names)), pool)

    async def _is_incomplete(self, host: Host, pool: Resource) -> bool:
        """Return whether an unused pool was only partly created.

        In a cluster with one member, Incus sets the status Created before it creates the pool. After a power failure,
        an incomplete pool can therefore have that status.
        """
        return not pool.used_by and await incusapi.pool_here(host, pool.name) != incusapi.CREATED

    def _wanted(self, names: list[str]) -> Wanted:
        return Wanted("storage-pools", self.topology.incus.local_pool, "dir", {}, {name: {} for name in names})

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that all members reach each other, have enough voters and the local pool, and accept clients."""
        answers = await cluster.each(self._read_view)
        views = {member: members for member, (members, _) in answers.items()}
        local = answers[cluster.leader.name][1].get(self.topology.incus.local_pool)
        problems = checks.members(self.topology, views) + checks.pool(self.topology, cluster.leader.name, local)
        if problems:
            return problems
        name = self.topology.incus.local_pool
        statuses, closed, unreachable = await asyncio.gather(
            # Later roles send requests through the first host, which may not have reconnected to a restarted member.
            cluster.each(lambda node, _host: incusapi.status_on(cluster.leader, "storage-pools", name, node.name)),
            cluster.each(lambda _node, host: closed_address(host)),
            forwarding.problems([cluster.host(node) for node in self.topology.nodes]),
        )
        return checks.incomplete_pools(name, statuses) + checks.closed_addresses(closed) + unreachable

    async def _read_view(self, node: Node, host: Host) -> tuple[Mapping[str, Member], Mapping[str, Resource]]:
        """Return this host's member list, and on the first host also the pools, which are the same everywhere."""
        members = incusapi.read(host, incusapi.MEMBERS, incusapi.members)
        if node != self.topology.nodes[0]:
            return await members, {}
        return await asyncio.gather(members, incusapi.read(host, incusapi.POOLS, incusapi.pools))


async def _enable(host: Host, names: tuple[str, ...]) -> None:
    await host.run(["systemctl", "enable", "--now", *names], reason=f"not running or not enabled: {', '.join(names)}")
