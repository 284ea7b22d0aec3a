"""Report whether the hosts' clocks agree."""

import asyncio
from collections.abc import Iterator, Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    Part,
    State,
    Status,
    answer_or_error,
    host_parts,
    no_answer,
    split,
)
from meshctl.errors import HostError
from meshctl.topology import Topology

from .role import LIMIT, Clock, Time, read_clock, silent_configured_servers, silent_servers

CLOCK_SKEW = KnownIssue(
    "clock-skew",
    "The hosts' clocks differ, so Ceph monitors drop out of quorum and cephx tickets and certificates are rejected.",
)


async def condition(cluster: Cluster) -> Condition:
    """Query chronyd on every host and return the condition of the time role."""
    looks: Mapping[str, Clock | HostError | None]
    looks, unanswered = await asyncio.gather(
        cluster.each(lambda node, host: answer_or_error(read_clock(node, host))), silent_configured_servers(cluster)
    )
    clocks, silent = split(looks)
    return derive_condition(cluster.topology, clocks, silent, unanswered) if clocks else no_answer(silent)


def derive_condition(
    topology: Topology,
    clocks: Mapping[str, Clock | None],
    silent: Mapping[str, Part],
    unanswered: Mapping[str, str] | None = None,
) -> Condition:
    """Derive the condition of the time role. Clock skew counts as degraded, not as broken.

    `unanswered` maps hosts to the servers in `ntp` that do not answer them.
    """
    problems = Time(topology).judge(clocks)
    findings = tuple(_skews(topology, clocks))
    known = [clock for clock in clocks.values() if clock]
    offsets = [abs(source.offset) for clock in known for source in clock.sources.values() if source.fresh]
    offsets += [abs(clock.tracking.offset) for clock in known]
    deaf = [
        f"; {host} gets no answer from its time servers ({servers})"
        for host, servers in {**silent_servers(clocks), **(unanswered or {})}.items()
    ]
    return Condition(
        State.DEGRADED if problems or silent else State.HEALTHY,
        f"the clocks agree within {max(offsets, default=0.0) * 1000:.0f} ms{''.join(deaf)}"
        if not problems
        else f"{problems[0].host}: {problems[0].what}",
        nodes={**host_parts(clocks, problems, {}), **silent},
        findings=findings,
        problems=tuple(problems),
    )


def _skews(topology: Topology, clocks: Mapping[str, Clock | None]) -> Iterator[Finding]:
    """Yield the hosts that know their clock to be wrong, and the differences between the clocks of the other hosts."""
    known = {host: clock for host, clock in clocks.items() if clock}
    wrong = {
        host for host, clock in known.items() if clock.tracking.synchronised and abs(clock.tracking.offset) >= LIMIT
    }
    names = {str(node.loopback): node.name for node in topology.nodes if node.name not in wrong}
    for host, clock in known.items():
        if host in wrong:
            yield _skew(host, f"chronyd estimates that {host}'s clock is off by {clock.tracking.offset:+.3f} s", host)
            continue
        for address, source in clock.sources.items():
            if address in names and source.fresh and abs(source.offset) >= LIMIT:
                evidence = f"the clocks of {host} and {names[address]} differ by {source.offset:+.3f} s"
                yield _skew(host, evidence, "the host with the wrong time")


def _skew(host: str, evidence: str, culprit: str) -> Finding:
    return Finding(
        CLOCK_SKEW.name,
        host,
        f"{evidence}; Ceph warns at a skew of {LIMIT:g} s",
        f"Run `chronyc makestep` on {culprit}. If the skew returns, check `chronyc -n sources -v`.",
        "chronyc -n tracking; chronyc -n sources",
    )


STATUS = Status(condition=condition, known_issues=(CLOCK_SKEW,))
