"""Report a pool that keeps a single copy although its host has the disks for more."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, KnownIssue, State, Status
from meshctl.topology.cephpools import configured_replicas, is_on_one_host, pools
from meshctl.topology.present_risks import acceptance

from .query import read_pools

SINGLE_COPY = KnownIssue("single-copy", "A pool keeps one copy, so the failure of any of its disks destroys its data.")


async def condition(cluster: Cluster) -> Condition | None:
    """Return a report if such a pool exists. The topology does not show it, because a new pool would get more."""
    topology = cluster.topology
    names = [
        pool.name
        for pool in pools(topology)
        if is_on_one_host(topology, pool) and not configured_replicas(topology, pool)
    ]
    if not names or SINGLE_COPY.name in topology.accept:
        return None
    seen = (await read_pools(cluster.leader, devices=False)).pools
    single = [name for name in names if name in seen and seen[name].size == 1]
    if not single:
        return None
    source = topology.source
    fix = (
        "Check with `ceph df` that the disks are less than 40 % full. Then set `ceph: {replicas: 2}` in "
        f"{source}, and run `meshctl bootstrap {source}`. Instances keep running. "
        f"{acceptance(SINGLE_COPY.name, source)}"
    )
    evidence = f"these pools keep one copy, which is spread over all disks: {', '.join(single)}"
    return Condition(State.DEGRADED, "", findings=(SINGLE_COPY.on(topology.cluster, evidence, fix, "ceph df"),))


STATUS = Status(condition=condition, known_issues=(SINGLE_COPY,), with_gate=True)
