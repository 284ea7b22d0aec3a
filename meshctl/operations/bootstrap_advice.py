"""Make sure that an examination advises a bootstrap only where a bootstrap would not be refused."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from meshctl.condition.gather import Examination
from meshctl.contract.advice import BootstrapFirst
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition
from meshctl.contract.role import Problem, problem_of
from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.preview import Previewer
from meshctl.errors import MeshctlError, single
from meshctl.host.views import remembering
from meshctl.operations.edit_history import read_history_and_unused_roles
from meshctl.operations.fixed_values import refuse_changes

PreviewerOf = Callable[[Cluster], Awaitable[Previewer]]
RefusalsOf = Callable[[Cluster, float], Awaitable[list[Problem]]]

LONGEST_PREVIEW = 10.0
"""The seconds after which the preview ends. It takes that long only if it waits for a daemon that hangs."""
PREVIEW_EVERY = 600
"""The seconds for which the examiner reuses a preview, which asks the hosts as much as a whole examination."""


async def _bootstrap_previewer(cluster: Cluster) -> Previewer:
    """Return the previewer of a whole bootstrap. Raises RefusedError for an edit that the cluster cannot follow."""
    edits, unused = await read_history_and_unused_roles(cluster)
    cluster = edits.given_to(cluster)
    await refuse_changes(cluster)
    return Previewer(bootstrap_plan(cluster.topology, roles_of(cluster.topology)).without(unused), cluster)


async def read_refusals(
    cluster: Cluster, seconds: float, previewer_of: PreviewerOf = _bootstrap_previewer
) -> list[Problem]:
    """Return the refusals that the preview of a bootstrap finds within `seconds`. The hosts are not changed."""
    previewer = None
    async with remembering(cluster.hosts) as hosts:
        try:
            with suppress(TimeoutError):  # The refusals that have been found by then are certain.
                async with asyncio.timeout(seconds):
                    previewer = await previewer_of(replace(cluster, hosts=hosts))
                    await previewer.try_steps()
        except MeshctlError as error:
            return [problem for one in single(error) if (problem := problem_of(one, "")).refused]
    return previewer.refusals() if previewer else []


class RecentRefusals:
    """The refusals of the last preview, for a caller that examines the cluster every minute."""

    def __init__(self, clock: Callable[[], float], refusals_of: RefusalsOf = read_refusals) -> None:
        self._clock, self._refusals_of = clock, refusals_of
        self._refusals: list[Problem] = []
        self._expires = -math.inf

    async def read(self, cluster: Cluster, seconds: float) -> list[Problem]:
        if self._clock() >= self._expires:
            self._refusals = await self._refusals_of(cluster, seconds)
            self._expires = self._clock() + PREVIEW_EVERY
        return self._refusals


async def with_workable_advice(
    found: Examination, cluster: Cluster, seconds: float, refusals_of: RefusalsOf = read_refusals
) -> Examination:
    """Correct the advice that begins with a bootstrap which cannot run. Without such advice, no host is asked."""
    if found.locks or not any(isinstance(advice, BootstrapFirst) for advice in _all_advice(found)):
        return found
    if found.unreachable:
        first = f"First bring back {', '.join(found.unreachable)}, because a bootstrap needs all hosts."
        return _with_advice(found, lambda advice: f"{first} {advice}")
    limit = min(seconds, cluster.topology.timeouts.stretched(LONGEST_PREVIEW))
    refusals = await refusals_of(cluster, limit)
    return _with_advice(found, lambda _advice: _way_around(refusals[0])) if refusals else found


def _way_around(refusal: Problem) -> str:
    place = f" on {refusal.host}" if refusal.host else ""
    return f"A bootstrap would be refused{place}: {refusal.what}. {refusal.advice}".strip()


def _all_advice(found: Examination) -> Iterator[str]:
    for condition in found.conditions.values():
        yield from (finding.fix for finding in condition.findings)
        yield from (problem.advice for problem in condition.problems)


def _with_advice(found: Examination, rewrite: Callable[[str], str]) -> Examination:
    def corrected(advice: str) -> str:
        return rewrite(advice) if isinstance(advice, BootstrapFirst) else advice

    def corrected_report(condition: Condition) -> Condition:
        return replace(
            condition,
            findings=tuple(replace(finding, fix=corrected(finding.fix)) for finding in condition.findings),
            problems=tuple(replace(problem, advice=corrected(problem.advice)) for problem in condition.problems),
        )

    return replace(found, conditions={role: corrected_report(report) for role, report in found.conditions.items()})
