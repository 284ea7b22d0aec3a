"""Report the state of the healing agents for `status` and `doctor`."""

from collections.abc import Iterator

from meshctl.agent.healing.states import HealingState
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

FLAPPING = KnownIssue(
    "flapping-host", "A host failed three times within a day, so it stays out of service until it has run for a day."
)
FENCED = KnownIssue(
    "fenced-host",
    "Ceph blocks a host that still has the disks of its instances open after other hosts took those instances over.",
)


async def condition(cluster: Cluster) -> Condition | None:
    """Return the status of the healing agents, or None if healing is disabled. Other roles report offline hosts."""
    if not cluster.topology.heals:
        return None
    states, silent = split(await cluster.each(lambda _node, host: answer_or_error(state(host))))
    if not states:
        return no_answer(silent)
    degraded = {
        name: "no agent" if word is HealingState.STOPPED else f"{word}: {why}"
        for name, (word, why) in states.items()
        if word is not HealingState.WATCHING
    }
    parts = {name: Part(State.DEGRADED, degraded[name]) if name in degraded else Part(State.HEALTHY) for name in states}
    able = {node.name for node in cluster.topology.instance_hosts}
    watching = f"{len(able & states.keys() - degraded.keys())} of {len(able)} hosts watch for failures"
    return Condition(
        State.DEGRADED if degraded or silent else State.HEALTHY,
        watching,
        parts | silent,
        findings=tuple(one for name, status in states.items() for one in _findings(cluster.topology, name, *status)),
        problems=tuple(one for name, status in states.items() for one in problems(name, *status)),
    )


def _findings(topology: Topology, name: str, word: HealingState, why: str) -> Iterator[Finding]:
    if word is HealingState.FLAPPING:
        restore = f"meshctl restore {topology.source} {name}"
        fix = f"Check the host's log (`journalctl -b -1 -e`), cables and power for the cause, then run `{restore}`."
        yield Finding(FLAPPING.name, name, why, fix, JOURNAL, remedy=restore)
    if word is HealingState.FENCED:
        yield Finding(
            FENCED.name, name, why, f"Reboot {name}. The host then returns to service automatically.", "rbd device list"
        )


STATUS = Status(condition=condition, known_issues=(FLAPPING, FENCED))
