"""Create Ceph's pools as soon as the monitors have a quorum.

Creating the pools early lets their placement groups become active as soon as the OSDs start. However, if the topology
uses device classes, the pools are created after the OSDs. Ceph accepts a CRUSH rule for a device class only if an OSD
of that class exists.
"""

import asyncio
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import INCUS_CAPS, Command, ask, survey, tell
from meshctl.services.ceph.rebalance import Receivers, describe_estimate, link_rate
from meshctl.topology import Node, Topology
from meshctl.topology.cephpools import Pool, disks, is_paired, pools

from . import changes, copies, pairing, parse, settings, users
from .changes import MGR_POOL, Change
from .query import read_pools

_USAGE: Command = {"prefix": "df"}


class CephPoolRole(Role):
    """The role that manages the pools for RBD, CephFS and object storage."""

    name: ClassVar[str] = "ceph_pool"
    summary: ClassVar[str] = "Ceph's pools, with the configured disks and number of copies"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mon"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    poll: ClassVar[float] = 0.1

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        first, *others = pools(topology)
        self._pools = (first, replace(first.beside(MGR_POOL), application="mgr"), *others)
        self._placed = any(pool.placed for pool in self._pools)

    def further_needs(self) -> frozenset[str]:
        """Return the OSD roles as additional dependencies if the topology uses device classes or failure domains."""
        if not (self._placed or self.topology.ceph.classes):
            return frozenset()
        return frozenset({"ceph_osd", "ceph_vm"} if self.topology.vm_disks else {"ceph_osd"})

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create the pools, or correct the settings that differ from the topology.

        Raises RefusedError if a pool's number of copies would drop and the topology does not explicitly request that.
        """
        devices = bool(self.further_needs()) or any(old.ceph.classes for old in cluster.earlier)
        seen = await read_pools(host, devices=devices)
        copies.refuse_fewer(host.name, self.topology, self._pools, seen.pools)
        self._note_unnamed(cluster, seen)
        new = [pool for pool in self._pools[2:] if pool.name not in seen.pools]
        updates = [
            *(change for pool in self._pools if pool not in new for change in self._changes(pool, seen)),
            *changes.affinity_changes(self.topology.ceph.classes, seen.devices),
            *changes.reset_deleted_settings(cluster, seen),
        ]
        if not updates:
            cluster.harmless()
        missing = self._missing_rules(host, seen)
        await pairing.create_rules(host, missing)
        await self._prepare_existing_pools(host, cluster, seen)
        rules = changes.rule_changes(missing)
        found = [*rules, *updates, *(change for pool in new for change in self._changes(pool, seen))]
        if found:
            await tell(host, *changes.rounds(found), reason=await self._reason(node, host, found))
        unmanaged = {name for name, pool in seen.pools.items() if not pool.marked}
        if any(pool.marked and pool.name not in unmanaged for pool in self._pools):
            await _admit_incus(self.topology, host, unmanaged - {self.topology.ceph.pool})

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every pool exists with its configured settings. The `ceph_health` role checks their health."""
        leader, seen = cluster.leader, await self._read_state(cluster.leader)
        pools_ = (problem for pool in self._pools for problem in self._pool_problems(leader.name, pool, seen))
        advice = bootstrap_first("Run bootstrap to give all OSDs of the class the same primary affinity.")
        affinities = (
            Problem(
                leader.name,
                f"osd.{osd.id} has a different primary affinity than the class {osd.device_class}",
                f"{share:g}",
                f"{osd.affinity:g}",
                "ceph osd tree",
                advice,
            )
            for osd, share in changes.wrong_affinities(self.topology.ceph.classes, seen.devices)
        )
        return [*pools_, *affinities]

    def _changes(self, pool: Pool, seen: parse.PoolState) -> Iterator[Change]:
        return changes.pool_changes(self.topology, pool, self._pools, seen)

    def _pool_problems(self, host: str, pool: Pool, seen: parse.PoolState) -> list[Problem]:
        name, current = pool.name, seen.pools.get(pool.name)
        if current is None:
            what, found, advice = (
                f"there is no pool '{name}'",
                ", ".join(seen.pools) or "none",
                bootstrap_first("Run bootstrap to create the pool."),
            )
            return [Problem(host, what, name, found, "ceph osd lspools", advice)] if name != MGR_POOL else []
        command, what, problems = f"ceph osd pool get {name} all", f"pool '{name}' differs from the topology", []
        if copies.pool_differs(current, wanted := copies.wanted_pool(self.topology, pool, current)):
            advice = bootstrap_first(
                "Run bootstrap to apply the topology. For a different number of copies, set ceph.replicas."
            )
            problems.append(Problem(host, what, f"{wanted}", f"{current}", command, advice))
        advice = bootstrap_first(
            "Run bootstrap to apply the topology. `meshctl plan` shows beforehand how much data will move."
        )
        others = settings.differences(pool, current, wanted, seen.rules)
        return [*problems, *(Problem(host, what, one.wanted, one.seen, command, advice) for one in others)]

    def _placement(self, pool: Pool, seen: parse.PoolState) -> parse.Placement | None:
        current = seen.pools.get(pool.name)
        return settings.placement(pool, current, copies.wanted_pool(self.topology, pool, current))

    async def _prepare_existing_pools(self, host: Host, cluster: Cluster, seen: parse.PoolState) -> None:
        """Wait until pools can give up their second copy on each host, and name the pools that could have one."""
        for pool in self._pools:
            current = seen.pools.get(pool.name)
            if current is None or copies.wanted_pool(self.topology, pool, current).paired:
                continue
            if current.paired:
                await pairing.wait_for_osds(self.topology, host)
            elif is_paired(self.topology, pool) and pool.name != MGR_POOL:
                cluster.note(
                    f"pool '{pool.name}' keeps one copy on each host. For two copies on each host, which need twice "
                    "the space, set `ceph: {replicas: 4}`. To hide this note, set `ceph: {replicas: 2}`"
                )

    def _note_unnamed(self, cluster: Cluster, seen: parse.PoolState) -> None:
        named = {pool.name for pool in self._pools}
        for name in sorted(name for name, pool in seen.pools.items() if pool.marked and name not in named):
            cluster.note(f"Ceph's pool '{name}' is no longer in {self.topology.source}; the pool and its data are kept")

    def _missing_rules(self, host: Host, seen: parse.PoolState) -> list[parse.Placement]:
        """Return the configured combinations of device class and failure domain that have no CRUSH rule yet.

        Raises RefusedError if the name for a new rule is already taken, and HostError if no OSD has the device class.
        """
        wanted = dict.fromkeys(placement for pool in self._pools if (placement := self._placement(pool, seen)))
        missing = [one for one in wanted if all(rule.placement != one for rule in seen.rules.values())]
        classes = {osd.device_class for osd in seen.devices}
        for one in missing:
            if one.rule in seen.rules:
                raise RefusedError(
                    host.name,
                    f"the CRUSH rule {one.rule} was not created by meshctl, and places data differently",
                    advice=f"Rename the rule (its pools keep using it): ceph osd crush rule rename {one.rule} NAME",
                )
            if one.device_class and one.device_class not in classes:
                raise HostError(
                    host.name,
                    f"no OSD has the class {one.device_class}; existing classes: "
                    f"{', '.join(sorted(classes)) or 'none'}",
                    advice="Ceph detects the class of each disk. To override the detected class, "
                    f"set `device_class: {one.device_class}` for the disk.",
                )
        return missing

    async def _read_state(self, host: Host) -> parse.PoolState:
        return await read_pools(host, devices=bool(self.further_needs()))

    async def _reason(self, node: Node, host: Host, found: Sequence[Change]) -> str:
        """Describe the changes for the operator, each with the amount of data that Ceph will copy."""
        if not any(change.copies for change in found):
            return (
                "; ".join(change.description for change in found if change.description)
                or "the pools differ from the topology"
            )
        (usage,), link = await asyncio.gather(ask(host, _USAGE), link_rate(node, host))
        stored = usage.read(parse.stored)
        return "; ".join(self._with_amount(change, stored, link) for change in found if change.description)

    def _with_amount(self, change: Change, stored: dict[str, int], link: float) -> str:
        if not (change.pool and change.copies):
            return change.description
        disk_counts = disks(self.topology, change.pool)
        to = Receivers((change.pool.stated.device_class or "hdd",) * sum(disk_counts), len(disk_counts), link)
        return f"{change.description} ({describe_estimate(stored.get(change.pool.name, 0) * change.copies, to)})"


async def _admit_incus(topology: Topology, host: Host, unmanaged: Collection[str]) -> None:
    """Grant the Ceph user of Incus access to the pools that were added after that user was created.

    The pools in `unmanaged` are skipped. meshctl did not create them, so the operator must grant access manually.
    """
    (answer,) = await survey(host, INCUS_CAPS)
    seen, wanted = answer.read(parse.caps), users.incus_caps(topology, unmanaged)
    if users.lacks_caps(wanted, seen):
        caps = [word for pair in users.merge_caps(wanted, seen).items() for word in pair]
        command: Command = {"prefix": "auth caps", "entity": users.INCUS, "caps": caps}
        await tell(host, [command], reason="Incus lacks access to some pools in the topology")
