"""A fast check for whether a bootstrap has nothing to do, which is usually the case on a running cluster.

The check changes nothing, so it can ignore the order of the steps. All health checks and a dry run of every `apply` run
concurrently and share their query results. This takes a second or two. As soon as a step finds a pending change or a
problem, the check stops. The normal bootstrap then starts, and reuses none of the results.
"""

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import NoReturn

from meshctl.contract.cluster import Cluster
from meshctl.engine.events import (
    Event,
    Kind,
    NotSettled,
    Report,
    RunFinished,
    RunStarted,
    Step,
    StepFinished,
    StepResult,
    StepState,
)
from meshctl.engine.executor import report_of
from meshctl.engine.plan import Plan
from meshctl.host.base import Host, HostChange
from meshctl.host.dryrun import DirectReader, DryRunHost
from meshctl.reminders import waiting_for
from meshctl.state import VolatileState


class _Unsettled(Exception):  # noqa: N818  (internal: the answer "no")
    """A step would change or write something, or a health check found a problem."""


async def settled(plan: Plan, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:
    """Emit and return a success report if the plan has nothing to do, or else return None.

    The check is read-only and needs no lock. An error also results in None, because the normal bootstrap that follows
    will encounter and report the same error. The hosts in `cluster` should cache query results (see `remembering`),
    because several roles issue the same queries.
    """
    check = _NoChangeCheck(plan, cluster)
    try:
        with waiting_for("the inspection of the hosts"):
            async with asyncio.TaskGroup() as tasks:
                for name in dict.fromkeys(step.role for step in plan.order()):
                    tasks.create_task(check.at(name))
    except ExceptionGroup:  # The ordered run reports the error.
        emit(check.obstacles[0])
        return None
    return check.report(emit)


@dataclass
class _NoChangeCheck:
    """A concurrent dry run of all steps that aborts at the first change or problem."""

    plan: Plan
    cluster: Cluster
    obstacles: list[NotSettled] = field(default_factory=list)
    _results: dict[str, StepResult] = field(default_factory=dict)
    _notes: dict[str, None] = field(default_factory=dict)
    _began: float = field(default_factory=time.monotonic)

    def __post_init__(self) -> None:
        state = VolatileState(self.cluster.state.path, self.cluster.state.seal)
        hosts: dict[str, Host] = {
            name: DryRunHost(host, DirectReader(), _refuse) for name, host in self.cluster.hosts.items()
        }
        self._view = replace(self.cluster, hosts=hosts, state=state, note=self._note, pending=_pending)

    async def at(self, name: str) -> None:
        """Run a role's health check concurrently with a dry run of its `prepare` and `apply` steps."""
        steps = [step for step in self.plan.order() if step.role == name]
        of = {kind: [step for step in steps if step.kind is kind] for kind in Kind}
        async with asyncio.TaskGroup() as tasks:
            for step in of[Kind.VERIFY]:
                tasks.create_task(self._step(step))
            for step in of[Kind.PREPARE]:
                await self._step(step)
            for step in of[Kind.APPLY]:
                tasks.create_task(self._step(step))

    async def _step(self, step: Step) -> None:
        started = self._now()
        try:
            await self._require_no_problem(step)
        except Exception as error:
            self.obstacles.append(NotSettled(step, str(error) or type(error).__name__))
            raise
        self._results[step.id] = StepResult(step, StepState.OK, started, self._now())

    async def _require_no_problem(self, step: Step) -> None:
        if problems := await step.do(self._view):
            raise _Unsettled(problems[0].what)

    def _note(self, text: str) -> None:
        self._notes[text] = None

    def _now(self) -> float:
        return time.monotonic() - self._began

    def report(self, emit: Callable[[Event], None]) -> Report:
        """Emit the events of a run in which every step succeeded, and return its report."""
        order = self.plan.order()
        results = [self._results[step.id] for step in order]
        slowest = max(results, key=lambda result: result.ended)
        name = self.cluster.topology.cluster
        report = report_of(name, results, wall_s=self._now(), path=(slowest,), notes=self._notes)
        emit(RunStarted(name, tuple(order), settled=True))
        for result in results:
            emit(StepFinished(result))
        emit(RunFinished(report))
        return report


def _pending() -> NoReturn:
    raise _Unsettled("the step has work to do")


def _refuse(change: HostChange) -> NoReturn:
    raise _Unsettled(f"{change.host} would be changed: {change.reason}")
