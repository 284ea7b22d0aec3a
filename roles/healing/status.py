"""What the agents say of their hosts."""

from collections.abc import Iterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    Part,
    State,
    Status,
    answer_or_error,
    no_answer,
    split,
)
from meshctl.topology import Topology

from .role import JOURNAL, problems
from .service import state

FLAPPING = KnownIssue("flapping-host", "A host was lost three times within a day: it gets no instances back by itself.")
FENCED = KnownIssue("fenced-host", "A host that was taken over still has disks on Ceph open: Ceph refuses its clients.")


async def condition(cluster: Cluster) -> Condition | None:
    """Hosts that are down are the other layers' subject."""
    if not cluster.topology.heals:
        return None
    said, silent = split(await cluster.each(lambda _node, host: answer_or_error(state(host))))
    if not said:
        return no_answer(silent)
    odd = {name: f"{word}: {why}" if word else "no agent" for name, (word, why) in said.items() if word != "watching"}
    parts = {name: Part(State.DEGRADED, odd[name]) if name in odd else Part(State.HEALTHY) for name in said}
    watching = f"{len(said) - len(odd)} of {len(cluster.hosts)} hosts would take over instances"
    return Condition(
        State.DEGRADED if odd or silent else State.HEALTHY,
        watching,
        parts | silent,
        findings=tuple(one for name, told in said.items() for one in _findings(cluster.topology, name, *told)),
        problems=tuple(one for name, told in said.items() for one in problems(name, *told)),
    )


def _findings(topology: Topology, name: str, word: str, why: str) -> Iterator[Finding]:
    if word == "flapping":
        restore = f"meshctl restore {topology.source} {name}"
        fix = f"Find out why (`journalctl -b -1 -e` there, its cables, its power), then `{restore}`."
        yield Finding(FLAPPING.name, name, why, fix, JOURNAL, remedy=restore)
    if word == "fenced":
        yield Finding(FENCED.name, name, why, f"Reboot {name}: it returns by itself then.", "rbd device list")


STATUS = Status(condition=condition, known_issues=(FLAPPING, FENCED))
