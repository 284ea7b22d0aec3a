"""Report which host holds the floating address."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    State,
    Status,
    answer_or_error,
    host_parts,
    late_hosts,
    no_answer,
    split,
)

from . import health


async def condition(cluster: Cluster) -> Condition | None:
    """Return the health of the floating address, or None if the topology has none."""
    topology = cluster.topology
    if not (floating := topology.floating):
        return None
    answers, silent = split(
        await cluster.each(lambda node, host: answer_or_error(health.read_state(topology, floating, node, host)))
    )
    if not (states := {name: state for name, state in answers.items() if state}):
        return no_answer(silent)
    holders = [name for name, state in states.items() if state.holds]
    if silent and not holders and any(state.reaches for state in states.values()):
        detail = f"{floating.address} works, but its host does not answer meshctl"
        return Condition(State.DEGRADED, detail, {**host_parts(answers, (), {}), **silent})
    if not holders and late_hosts(silent):
        return no_answer(silent)
    problems = health.problems(topology, floating, states)
    works = len(holders) == 1 and states[holders[0]].reaches
    return Condition(
        State.BROKEN if not works else State.DEGRADED if problems or silent else State.HEALTHY,
        f"{floating.address} is on {' and '.join(holders) or 'no host'}",
        {**host_parts(answers, problems, dict.fromkeys(holders, "holds the address")), **silent},
        carries=dict.fromkeys(holders, ("the floating address",)),
        problems=tuple(problems),
    )


STATUS = Status(condition=condition)
