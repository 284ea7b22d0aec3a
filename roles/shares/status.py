"""Report the shares that are unavailable, which is only a note, and the instances that can lose writes to one."""

import asyncio

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, State, Status, answer_or_error, split

from .role import problems
from .soft_mounts import read_stale_instances

UNAVAILABLE = KnownIssue("share-unavailable", "A share of the NAS is not mounted, or does not answer.", advisory=True)
SOFT = KnownIssue("share-mounted-soft", "An instance has an old mount of a share, and loses writes if the NAS pauses.")


async def condition(cluster: Cluster) -> Condition | None:
    if not cluster.topology.shares:
        return None
    unavailable, soft = await asyncio.gather(problems(cluster, 2), _soft_findings(cluster))
    found = (*soft, *(UNAVAILABLE.on(one.host, one.what, one.advice, one.command) for one in unavailable))
    return Condition(State.DEGRADED if soft else State.HEALTHY, "", findings=found) if found else None


async def _soft_findings(cluster: Cluster) -> list[Finding]:
    topology = cluster.topology
    stale, _ = split(await cluster.each(lambda _node, host: answer_or_error(read_stale_instances(topology, host))))
    return [
        SOFT.on(host, f"{instance} has the mount option `soft`", f"Run `{_restart_command(instance)}` on a host.")
        for host, instances in stale.items()
        for instance in instances
    ]


def _restart_command(instance: str) -> str:
    project, _, name = instance.rpartition("/")
    return f"incus restart {name} --project {project or 'default'}"


STATUS = Status(condition=condition, known_issues=(UNAVAILABLE, SOFT))
