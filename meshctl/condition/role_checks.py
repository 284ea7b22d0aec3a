"""Check each role through its `Status` or its gate. A role that found no fault but missed a reply is unknown."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from meshctl.condition.hosts import ImpatientHost
from meshctl.condition.late_replies import excuse_unasked, proves_fault, unknown_unless_faulty, without_partial_counts
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    TOO_SLOW,
    UNREACHABLE,
    Condition,
    State,
    answer_or_error,
    host_parts,
    is_late,
    why,
)
from meshctl.contract.role import Role, Scope, problem_of
from meshctl.engine.discovery import all_needs, discover, roots
from meshctl.errors import HostError, MeshctlError, single

Ability = Callable[[Cluster], Awaitable[Condition | None]]


@dataclass(frozen=True, slots=True)
class _Check:
    """The report of a role, and the hosts on which its queries timed out, even if the role ignored that."""

    report: Condition | None = None
    late: tuple[str, ...] = ()
    unasked: tuple[str, ...] = ()
    """The late hosts whose queries were only skipped, because no time was left."""

    @property
    def unhealthy(self) -> bool:
        return self.report is not None and self.report.state is not State.HEALTHY

    @property
    def explains_timeouts(self) -> bool:
        """Whether the role reports an outage, which makes the queries of the roles above it wait."""
        if self.report is None or not self.unhealthy or not proves_fault(self.report):
            return False
        states = {self.report.state, *(part.state for part in self.report.nodes.values())}
        return State.BROKEN in states or State.UNKNOWN in states

    @property
    def condition(self) -> Condition | None:
        if not self.late:
            return self.report
        return unknown_unless_faulty(self.report, self.late)

    def excused(self, report: Condition) -> Condition:
        return excuse_unasked(report, self.unasked, [name for name in self.late if name not in self.unasked])


async def check_roles(
    cluster: Cluster, statuses: Mapping[str, Ability], gated: Sequence[type[Role]], patience: float
) -> dict[str, Condition]:
    """Return the reports of the `statuses`, followed by those of the gates that did not pass.

    A gate starts when the roles below it have reported, and is skipped if one is unhealthy, because it would only fail
    or hang for the same cause. Each check has `patience` seconds from its start, so a slow role fails no other.
    """
    roles = discover()
    running = {
        name: asyncio.ensure_future(_check(partial(_read_status, ability), cluster, patience))
        for name, ability in statuses.items()
    }

    async def gate(role: type[Role]) -> _Check:
        for name in all_needs(role.name, roles) & running.keys():
            if roles[name].carries and (await running[name]).unhealthy:
                return _Check()
        return await _check(partial(_read_gate, role(cluster.topology)), cluster, patience)

    gates, _ = await asyncio.gather(asyncio.gather(*map(gate, gated)), asyncio.gather(*running.values()))
    checks = zip(gated, gates, strict=True)
    failed = {role.name: check.excused(found) for role, check in checks if (found := check.condition)}
    causes = roots(failed.keys(), roles)
    reports = _status_reports({name: task.result() for name, task in running.items()})
    return reports | {name: found for name, found in failed.items() if name in causes}


def _status_reports(checks: Mapping[str, _Check]) -> dict[str, Condition]:
    outages = {name for name, check in checks.items() if check.explains_timeouts}
    reports = {
        name: check.condition if check.late and name in roots(outages | {name}, discover()) else check.report
        for name, check in checks.items()
    }
    return {name: without_partial_counts(checks[name].excused(report)) for name, report in reports.items() if report}


async def _check(ask: Ability, cluster: Cluster, patience: float) -> _Check:
    deadline = time.monotonic() + patience
    hosts = {name: ImpatientHost(host, deadline) for name, host in cluster.hosts.items()}
    report = await ask(replace(cluster, hosts=hosts))
    late = tuple(name for name, host in hosts.items() if host.late or host.skipped)
    return _Check(report, late, tuple(name for name in late if not hosts[name].late))


async def _read_status(ability: Ability, cluster: Cluster) -> Condition | None:
    answer = await answer_or_error(ability(cluster))
    if not isinstance(answer, HostError):
        return answer
    if is_late(answer):
        return unknown_unless_faulty(None, [answer.host])
    return Condition(State.BROKEN, str(answer), unknown=why(answer), problems=(problem_of(answer, answer.host),))


async def _read_gate(role: Role, cluster: Cluster) -> Condition | None:
    """Run a role's gate, and return None if it passes. Unreachable hosts are reported for the cluster as a whole."""
    try:
        problems = [problem for problem in await role.verify(cluster) if not problem.unproven]
    except MeshctlError as error:
        late = [one.host for one in single(error) if isinstance(one, HostError) and is_late(one)]
        problems = [problem_of(one, "") for one in single(error) if not _is_silence(one)]
        if late and not problems:
            return unknown_unless_faulty(None, late)
    if not problems:
        return None
    hosts = [node.name for node in cluster.topology.nodes if role.scope is not Scope.CLUSTER]
    more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
    parts = {name: part for name, part in host_parts(hosts, problems, {}).items() if part.detail}
    return Condition(State.DEGRADED, f"{problems[0].what}{more}", parts, problems=tuple(problems))


def _is_silence(error: MeshctlError) -> bool:
    return isinstance(error, HostError) and why(error) in {TOO_SLOW, UNREACHABLE}
