"""The number of failures that a fully healthy cluster tolerates, before and after a topology change."""

import asyncio
import errno
import json
from dataclasses import replace
from itertools import combinations

from meshctl.agent.instances import placement
from meshctl.agent.instances.capacity import Capacity
from meshctl.agent.instances.inventory import Inventory, Member
from meshctl.agent.sizes import format_size
from meshctl.condition.margin import Facts, cable_may_fail, may_fail, survival
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Quorum
from meshctl.services import ceph
from meshctl.services.incus.database import read_inventory
from meshctl.services.incus.reservation import reservation
from meshctl.services.memory import total_memory
from meshctl.topology import Topology, cephpools, loads


async def margin_change(cluster: Cluster) -> tuple[str, str] | None:
    """Describe the fault tolerance of the stored and the new topology, or return None if it does not change.

    Raises MeshctlError if there is no working cluster to compare with.
    """
    (kept,) = await ceph.survey(cluster.leader, ceph.HANDOVER, ok=(0, -errno.ENOENT))
    if kept.status:
        return None
    old = loads(kept.read(lambda output: str(json.loads(output)["topology"])), cluster.topology.source)
    found, totals = await asyncio.gather(
        read_inventory(cluster.leader), cluster.each(lambda _node, host: total_memory(host))
    )
    for removed in (node.name for node in old.nodes if node.name not in found.members):
        old = old.without(removed)
    before, after = (margin(one, _healthy_inventory(one, found, totals, old)) for one in (old, cluster.topology))
    return None if before == after else (before, after)


def _healthy_inventory(topology: Topology, found: Inventory, totals: dict[str, int], old: Topology) -> Inventory:
    """Return the memory inventory as it would be if all hosts of the topology were in service.

    Each host gets the memory reservation that the topology configures.
    """
    members = {}
    opened = {one.name for one in topology.instance_hosts} - {one.name for one in old.instance_hosts}
    for node in topology.nodes:
        member = found.members.get(node.name, Member(node.name))
        known = member.capacity or Capacity(totals.get(node.name, 0), 0)
        capacity = replace(known, reserved=reservation(topology, node).of(known.total))
        scheduler = "all" if node.name in opened else member.scheduler if node.runs_instances else "manual"
        members[node.name] = replace(member, scheduler=scheduler, online=True, in_service=True, capacity=capacity)
    return replace(found, members=members)


def margin(topology: Topology, found: Inventory) -> str:
    """Describe how many host and cable failures the cluster tolerates, and any memory shortage after a host failure."""
    names = frozenset(node.name for node in topology.nodes)
    voters = frozenset(node.name for node in topology.voters)
    facts = Facts(topology, names, quorums=(Quorum("the voters", voters, voters),))
    missing = max(placement.shortfall(found, [name]).missing for name in names)
    hosts = 0
    while hosts < _spare_copies(topology) and not any(
        may_fail(facts, *some) or placement.shortfall(found, some).missing for some in combinations(names, hosts + 1)
    ):
        hosts += 1
    direct = [index for index, cable in enumerate(topology.cables) if not cable.shared]
    cables = sum(not cable_may_fail(facts, index) for index in direct)
    parts = [f"it {survival(hosts)}"]
    parts += [f"{cables} of {len(direct)} cables are redundant"] if direct else []
    parts += [f"up to {format_size(missing)} of memory is missing when a host is lost"] if missing else []
    return ", ".join(parts)


def _spare_copies(topology: Topology) -> int:
    """Return how many hosts can fail while every Ceph pool still accepts writes.

    A pool with the failure domain `osd` tolerates no host failure, because all replicas may be on one host.
    """
    spare = []
    for pool in cephpools.pools(topology):
        size = cephpools.replicas(topology, pool)
        copies = size - (pool.stated.min_size or size - size // 2)
        per_host = 2 if cephpools.is_paired(topology, pool) else 1
        spare.append(0 if cephpools.copies_by_disk(topology, pool) else copies // per_host)
    return min(spare)
