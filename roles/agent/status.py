"""Report a host whose agent differs from the others'."""

from collections import Counter

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, KnownIssue, Part, State, Status, answer_or_error, split
from meshctl.services.systemd import agent

DIFFERS = KnownIssue("agent-differs", "A host runs another version of meshctl's agent than the others.", advisory=True)


async def condition(cluster: Cluster) -> Condition | None:
    """Return None unless the hosts differ. Different versions work together, so the cluster stays healthy."""
    found, _ = split(await cluster.each(lambda _node, host: answer_or_error(agent.survey(host))))
    versions = {name: " and ".join(sorted(one.used)) or "none" for name, one in found.items()}
    if len(set(versions.values())) <= 1:
        return None
    ((usual, _),) = Counter(versions.values()).most_common(1)
    others = {name: f"its version is {one}, not {usual}" for name, one in versions.items() if one != usual}
    fix = bootstrap_first(
        f"Run `meshctl bootstrap {cluster.topology.source}` to install the same version on all hosts."
    )
    return Condition(
        State.HEALTHY,
        f"another version runs on {', '.join(others)}",
        {name: Part(State.HEALTHY, others.get(name, "")) for name in found},
        findings=tuple(DIFFERS.on(name, evidence, fix, f"ls {agent.DIRECTORY}") for name, evidence in others.items()),
    )


STATUS = Status(condition=condition, known_issues=(DIFFERS,), with_gate=True)
