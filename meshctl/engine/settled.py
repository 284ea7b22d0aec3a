"""A fast check for the roles that have nothing to do, which on a running cluster are usually all or most of them.

The check changes nothing, so it can ignore the order of the steps. All health checks and a dry run of every `apply` run
concurrently and share their query results. A role is unsettled if one of its steps finds a pending change or a problem,
or if it depends on an unsettled role. The ordered run repeats only the unsettled roles.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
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


@dataclass(frozen=True, slots=True)
class Settled:
    """The steps of the settled roles. They have nothing to do, and neither has any step that they depend on."""

    results: tuple[StepResult, ...] = ()
    notes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The notes of each of these steps, keyed by step ID."""
    is_whole_plan: bool = False
    seconds: float = 0.0
    """The duration of the check."""

    @property
    def roles(self) -> frozenset[str]:
        """The names of the settled roles."""
        return frozenset(result.step.role for result in self.results)

    @property
    def all_notes(self) -> tuple[str, ...]:
        """The notes of all settled steps, without duplicates."""
        return tuple(dict.fromkeys(note for notes in self.notes.values() for note in notes))

    def report(self, cluster: str, emit: Callable[[Event], None]) -> Report:
        """Emit the events of a run that consists of these steps, and return its report."""
        slowest = max(self.results, key=lambda result: result.ended)
        report = report_of(cluster, self.results, wall_s=self.seconds, path=(slowest,), notes=self.all_notes)
        emit(RunStarted(cluster, tuple(result.step for result in self.results), settled=True))
        for result in self.results:
            emit(StepFinished(result))
        emit(RunFinished(report))
        return report


async def find_settled(plan: Plan, cluster: Cluster, emit: Callable[[Event], None]) -> Settled:
    """Return the steps of the settled roles, and emit the reason for each role that is unsettled by itself.

    The check is read-only and needs no lock. An error only makes its role unsettled, because the ordered run will
    encounter and report the same error. The hosts in `cluster` should cache query results (see `remembering`), because
    several roles issue the same queries.
    """
    with waiting_for("the inspection of the hosts"):
        return await _Check(plan, cluster, emit).run()


class _Check:
    """A concurrent dry run of all roles. It abandons each role as soon as that role is known to be unsettled."""

    def __init__(self, plan: Plan, cluster: Cluster, emit: Callable[[Event], None]) -> None:
        self._plan, self._cluster, self._emit = plan, cluster, emit
        self._order = plan.order()
        self._hosts: dict[str, Host] = {
            name: DryRunHost(host, DirectReader(), _refuse) for name, host in cluster.hosts.items()
        }
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._unsettled: set[str] = set()
        self._results: dict[str, StepResult] = {}
        self._notes: dict[str, list[str]] = {step.id: [] for step in self._order}
        self._began = time.monotonic()

    async def run(self) -> Settled:
        async with asyncio.TaskGroup() as tasks:
            for role in dict.fromkeys(step.role for step in self._order):
                self._tasks[role] = tasks.create_task(self._check_role(role))
        steps = [step for step in self._order if step.role not in self._unsettled]
        return Settled(
            results=tuple(self._results[step.id] for step in steps),
            notes={step.id: tuple(self._notes[step.id]) for step in steps},
            is_whole_plan=not self._unsettled,
            seconds=self._now(),
        )

    async def _check_role(self, role: str) -> None:
        """Run a role's health check concurrently with a dry run of its `prepare` and `apply` steps."""
        of = {kind: [step for step in self._order if step.role == role and step.kind is kind] for kind in Kind}
        async with asyncio.TaskGroup() as tasks:
            for step in of[Kind.VERIFY]:
                tasks.create_task(self._check_step(step))
            for step in of[Kind.PREPARE]:
                await self._check_step(step)
            for step in of[Kind.APPLY] if role not in self._unsettled else ():
                tasks.create_task(self._check_step(step))

    async def _check_step(self, step: Step) -> None:
        started = self._now()
        try:
            await self._require_nothing_to_do(step)
        except Exception as error:  # noqa: BLE001  (the ordered run repeats the step and reports the error)
            self._unsettle(step, str(error) or type(error).__name__)
        else:
            self._results[step.id] = StepResult(step, StepState.OK, started, self._now())

    async def _require_nothing_to_do(self, step: Step) -> None:
        state = VolatileState(self._cluster.state.path, self._cluster.state.seal)
        note = self._notes[step.id].append
        view = replace(self._cluster, hosts=self._hosts, state=state, note=note, pending=_pending)
        if problems := await step.do(view):
            raise _Unsettled(problems[0].what)
        if state.written:
            raise _Unsettled(f"the state directory would get {', '.join(state.written)}")

    def _unsettle(self, step: Step, reason: str) -> None:
        """Abandon the step's role and the roles that depend on it. They may be waiting for daemons that do not run."""
        if step.role in self._unsettled:
            return
        self._emit(NotSettled(step, reason))
        for role in self._plan.with_dependants(step.role) - self._unsettled:
            self._unsettled.add(role)
            self._tasks[role].cancel()

    def _now(self) -> float:
        return time.monotonic() - self._began


def _pending() -> NoReturn:
    raise _Unsettled("the step has work to do")


def _refuse(change: HostChange) -> NoReturn:
    raise _Unsettled(f"{change.host} would be changed: {change.reason}")
