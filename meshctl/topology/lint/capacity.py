"""Lint rules for the number of quorum members, disks and replicas."""

from collections import Counter
from collections.abc import Iterator

from meshctl.topology.cephpools import (
    MOST_COPIES,
    Pool,
    configured_replicas,
    copies_by_disk,
    disks,
    failure_domain_count,
    is_paired,
    pools,
    replicas,
)
from meshctl.topology.duties import full_hosts, has_non_voters, has_witness
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology

MOST_VOTERS = 5
"""The largest number of voters that is useful."""


@rule(Severity.ERROR)
def disk_twice(topology: Topology) -> Iterator[Hit]:
    """Check that each disk is listed only once per host.

    If a disk were listed twice, the second OSD would overwrite the data of the first.
    """
    for node in topology.nodes:
        for path, count in Counter(disk.path for disk in node.osd_disks).items():
            if count > 1:
                yield ("nodes", node.name, "disks"), f"{path} is listed {count} times"


@rule(Severity.WARNING)
def even_voters(topology: Topology) -> Iterator[Hit]:
    """Check that the number of voting hosts is odd.

    Unless `voters` is set, every host votes in the quorums of the Ceph monitors and both OVN databases. Four voters
    tolerate only one failure, the same as three, but there is one more host that can fail.
    """
    count = len(topology.voters)
    if count % 2 == 0 and count < MOST_VOTERS:
        fix = _suggest_voters(topology, 3) if topology.nodes[2:] else "add a small third host with `witness: true`"
        yield _voters_key(topology), f"{count} voters survive no more failures than {count - 1}; {fix}"


@rule(Severity.WARNING)
def voter_count(topology: Topology) -> Iterator[Hit]:
    """Check that a larger cluster has three or five voters.

    Every change to Ceph's maps and OVN's databases waits for a majority of the voters, and five voters already tolerate
    two failures. With a single voter, the whole cluster depends on one host.
    """
    count = len(topology.voters)
    if count > MOST_VOTERS:
        yield (
            _voters_key(topology),
            f"{count} hosts vote, but five are enough; {_suggest_voters(topology, MOST_VOTERS)}",
        )
    elif count == 1 and topology.nodes[2:]:
        yield ("voters",), f"the cluster stops when its only voter fails; {_suggest_voters(topology, 3)}"


def _voters_key(topology: Topology) -> tuple[str]:
    return ("voters",) if has_non_voters(topology) else ("nodes",)


def _suggest_voters(topology: Topology, count: int) -> str:
    chosen = sorted(topology.nodes, key=lambda node: (not node.witness, not node.voter))[:count]
    return f"write `voters: [{', '.join(node.name for node in topology.nodes if node in chosen)}]`"


@rule(Severity.ERROR)
def witness_only_votes(topology: Topology) -> Iterator[Hit]:
    """Check that each witness is a voter and has no disks.

    A witness exists to complete a majority. A host that stores data but runs no instances has `instances: false`.
    """
    for node in (node for node in topology.nodes if node.witness):
        if node.osd_disks:
            fix = "delete `disks`, or write `instances: false` instead of `witness: true`"
            yield ("nodes", node.name, "disks"), f"a witness has no disks; {fix}"
        if not node.voter:
            yield ("voters",), f"the witness {node.name} must vote; add it to `voters`"


@rule(Severity.ERROR)
def hosts_for_instances(topology: Topology) -> Iterator[Hit]:
    """Check that some host runs instances, including every host with OSDs in virtual machines.

    Incus refuses to create any instance on a witness or on a host with `instances: false`.
    """
    if not topology.instance_hosts:
        yield ("nodes",), "no host runs instances; delete `witness: true` or `instances: false` from at least one host"
    for node in full_hosts(topology):
        if node.vm_disks and not node.runs_instances:
            yield ("nodes", node.name, "instances"), "the host's OSDs run in instances; delete `instances: false`"


@rule(Severity.RISK)
def single_copy(topology: Topology) -> Iterator[Hit]:
    """Check that each pool keeps its data on at least two disks.

    With a single copy, the failure of one disk destroys all instances in the pool. A single host needs two disks.
    """
    for pool in pools(topology):
        if _has_single_copy(topology, pool):
            fix = "set `replicas` to 2 or more" if configured_replicas(topology, pool) == 1 else "add a second disk"
            yield _pool_key(pool), f"one failed disk destroys the data of the pool '{pool.name}'; {fix}"


def _has_single_copy(topology: Topology, pool: Pool) -> bool:
    copies = min(replicas(topology, pool), failure_domain_count(topology, pool))
    if copies_by_disk(topology, pool):
        return 0 < copies <= max((disk.osds for node in topology.nodes for disk in node.osd_disks), default=1)
    return copies == 1


@rule(Severity.RISK)
def writes_on_one_copy(topology: Topology) -> Iterator[Hit]:
    """Check that no pool accepts writes on a single copy while a host is down.

    Every reboot of a host would open a window in which one failed disk loses all new writes. Requiring two copies
    instead would stop the instances during the reboot. With a witness, two disks in each of two hosts avoid the risk.
    """
    if len(topology.voters) < MOST_COPIES:
        return  # Without a majority, Ceph accepts no write while a host is down.
    for pool in pools(topology):
        size = replicas(topology, pool)
        least = pool.stated.min_size or size - size // 2
        if least == 1 and len(disks(topology, pool)) > 1 and not _has_single_copy(topology, pool):
            what = f"while a host is down, one failed disk loses the new writes to the pool '{pool.name}'"
            yield _pool_key(pool), f"{what}; {_way_to_two_copies(topology, pool)}"


def _way_to_two_copies(topology: Topology, pool: Pool) -> str:
    if pool.stated.min_size:
        return "delete `min_size`"
    if len(disks(topology, pool)) >= MOST_COPIES:
        return "set `replicas` to 3"
    if has_witness(topology):
        return "give each server two disks, and set `replicas` to 4 (docs/how-to/witness.md)"
    return "give a third host a disk"


def _pool_key(pool: Pool) -> tuple[str, ...]:
    """Return a place that stays the same if the pool gets settings of its own, and differs between pools."""
    return pool.where or ("ceph", "pools", pool.name)


@rule(Severity.WARNING)
def too_few_disks(topology: Topology) -> Iterator[Hit]:
    """Check that enough hosts have disks for Ceph's replicas.

    With fewer hosts than replicas, a pool stays undersized. Two hosts are enough if each keeps two replicas, which is
    the default with a witness and two disks in each host. A single host keeps the replicas on different disks.
    """
    hosts = sum(1 for node in topology.nodes if node.osd_disks)
    if all(is_paired(topology, pool) for pool in pools(topology)):
        return
    if hosts < MOST_COPIES:
        have = "1 host has" if hosts == 1 else f"{hosts} hosts have"
        yield ("nodes",), f"{have} disks; to survive the loss of a host, give three hosts disks"
    places = topology.osd_count if hosts == 1 else hosts
    if places < topology.replicas:
        yield (
            ("ceph", "replicas"),
            f"{topology.replicas} copies need as many hosts with disks, but the topology has only {hosts}",
        )


@rule(Severity.WARNING)
def healing_impossible(topology: Topology) -> Iterator[Hit]:
    """Check that a cluster with `incus.healing` has enough hosts and replicas.

    Healing restarts the instances of a failed host on the other hosts, which is impossible with fewer hosts or
    replicas.
    """
    if topology.incus.healing and not topology.can_heal:
        yield (
            ("incus", "healing"),
            "healing stays off: it needs three voters, two hosts for instances and two replicas",
        )
