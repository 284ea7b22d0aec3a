"""Report the shares that are unavailable. They do not count against the cluster's health."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, KnownIssue, State, Status

from .role import problems

UNAVAILABLE = KnownIssue("share-unavailable", "A share of the NAS is not mounted, or does not answer.", advisory=True)


async def condition(cluster: Cluster) -> Condition | None:
    found = tuple(UNAVAILABLE.on(one.host, one.what, one.advice, one.command) for one in await problems(cluster, 2))
    return Condition(State.HEALTHY, "", findings=found) if found else None


STATUS = Status(condition=condition, known_issues=(UNAVAILABLE,))
