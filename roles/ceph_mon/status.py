"""Report which monitors are in quorum. Each monitor's admin socket is queried, which works without a quorum."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    ELECTION,
    Condition,
    Part,
    Quorum,
    State,
    Status,
    answer_or_error,
    is_majority,
    late_hosts,
    no_answer,
    split,
    worst,
)
from meshctl.contract.role import Problem
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.services.ceph import Command, ask, ask_monitor, mon_socket
from meshctl.topology import Node, Topology

from . import encryption, parse, silence, space, timers

NAME = "Ceph's monitors"


async def condition(cluster: Cluster) -> Condition:
    """Return the condition of the monitors, from each monitor's status and the free space for its store."""
    voters = cluster.topology.voters
    space_checks = cluster.each(lambda node, host: answer_or_error(_check_space(node, host)), voters)
    answers, low_space, running, unencrypted = await asyncio.gather(
        cluster.each(lambda node, host: answer_or_error(_read_status(node, host)), voters),
        space_checks,
        timers.read_all(cluster),
        encryption.findings(cluster),
    )
    statuses, silent = split(answers)
    problems = [problem for some in low_space.values() if not isinstance(some, HostError) for problem in some]
    quiet = [node for node in voters if _is_missing(node.name, statuses, silent)]
    failures = await asyncio.gather(
        *(answer_or_error(silence.read_failure(node, cluster.host(node))) for node in quiet)
    )
    topology = str(cluster.topology.source)
    problems += [
        silence.problem(node, failure, topology)
        for node, failure in zip(quiet, failures, strict=True)
        if not isinstance(failure, HostError)
    ]
    found = quorum_condition(cluster.topology, statuses, silent) if statuses else no_answer(silent)
    found = replace(found, findings=(*found.findings, *unencrypted))
    unequal = tuple(timers.problems(cluster.topology, running))
    state = worst(found.state, State.DEGRADED) if unequal else found.state
    return replace(found, state=state, problems=(*problems, *unequal))


def _is_missing(name: str, statuses: Mapping[str, parse.MonStatus | None], silent: Mapping[str, Part]) -> bool:
    """Return whether a monitor does not run, or is late while the others have formed a quorum without it."""
    if name in statuses:
        return statuses[name] is None
    quorums = [status.quorum for status in statuses.values() if status and status.quorum]
    return name in late_hosts(silent) and bool(quorums) and all(name not in quorum for quorum in quorums)


async def _read_status(node: Node, host: Host) -> parse.MonStatus | None:
    """Return the monitor's status, or None if the daemon is not running."""
    try:
        answer = await ask_monitor(host, node.name)
    except CommandError:
        return None
    return answer.read(parse.mon_status) if answer.status == 0 else None


async def _check_space(node: Node, host: Host) -> list[Problem]:
    """Return a problem if the free disk space is below the monitor's configured warning threshold.

    If the monitor does not respond, Ceph's default threshold is used. The check still matters in that case, because the
    monitor may have stopped for lack of space.
    """
    seen = await space.read_space(host)
    if seen.share >= space.WARNING:
        return []
    command: Command = {"prefix": "config get", "var": "mon_data_avail_warn", "to": mon_socket(node.name)}
    (answer,) = await ask(host, command, ok=None)
    return list(
        space.space_problems(node.name, seen, answer.read(parse.warning) if answer.status == 0 else space.WARNING)
    )


def quorum_condition(
    topology: Topology, statuses: Mapping[str, parse.MonStatus | None], silent: Mapping[str, Part]
) -> Condition:
    """Derive the condition of the quorum from the status of each monitor."""
    answers = {name: status for name, status in statuses.items() if status}
    best = max(answers.values(), key=lambda status: len(status.quorum), default=None)
    voters = frozenset(best.monmap) if best else frozenset(node.name for node in topology.voters)
    alive = best.quorum if best else frozenset()
    leader = next((name for name in best.monmap if name in alive), None) if best else None  # the lowest rank leads
    quorum = Quorum(NAME, voters, alive, leader)
    if not alive and is_majority(late_hosts(silent), voters):
        return no_answer(silent)
    if not alive and any(status.state == "electing" for status in answers.values()):
        return Condition(State.UNKNOWN, ELECTION, silent, unknown=ELECTION)
    healthy = quorum.holds and alive == voters and not silent
    detail = f"{len(alive)} of {len(voters)} monitors in quorum" + (f", led by {leader}" if leader else ", no leader")
    return Condition(
        State.HEALTHY if healthy else State.DEGRADED if quorum.holds else State.BROKEN,
        detail,
        nodes={**{name: _part(name, status, quorum) for name, status in statuses.items()}, **silent},
        quorums=(quorum,),
        carries={leader: ("the monitors' leader",)} if leader else {},
    )


def _part(name: str, status: parse.MonStatus | None, quorum: Quorum) -> Part:
    if status is None:
        return Part(State.BROKEN, "the monitor does not answer")
    if name not in quorum.alive:
        return Part(State.DEGRADED, f"monitor {status.state}")
    return Part(State.HEALTHY, "monitor leader" if name == quorum.leader else "")


STATUS = Status(condition=condition, known_issues=(encryption.PENDING,))
