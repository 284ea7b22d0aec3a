"""The executor, which runs a plan's steps concurrently, each as soon as its dependencies have succeeded.

A failed step blocks only the steps that depend on it. Ctrl-C cancels the running steps and marks the report as
interrupted. So does a lost connection that the run has restored, because its caller then starts the plan again.
"""

import asyncio
import re
import resource
import time
import traceback
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, problem_of
from meshctl.engine.effects import Effects
from meshctl.engine.events import (
    Change,
    Changed,
    Event,
    GateWaits,
    Kind,
    Noted,
    Progressed,
    Report,
    RunFinished,
    RunStarted,
    Step,
    StepFinished,
    StepResult,
    StepStarted,
    StepState,
)
from meshctl.engine.plan import Plan
from meshctl.engine.silent_daemons import SilentDaemons, with_causes
from meshctl.errors import CommandTimeout, ConnectError, ConnectionLost, MeshctlError, RefusedError, WaitError, single
from meshctl.host.base import Host, HostChange, Record
from meshctl.host.overload import overload
from meshctl.host.views import ReadOnlyHost, RecordingHost
from meshctl.host.wait import Remaining, until
from meshctl.reminders import waiting_for
from meshctl.services.apt.versions import with_versions
from meshctl.topology import Topology

_NOT_RETRYABLE = (ConnectError, ConnectionLost, RefusedError)
"""The errors that retrying a health check cannot resolve."""


class _Blocked(Exception):  # noqa: N818  (internal: a step's state)
    """A health check cannot pass, because a step that it waited for has failed."""


class Executor:
    """A single-use runner for one plan.

    `patience` is a timeout in seconds that overrides the timeout of every health check. If this run is part of a larger
    operation, `began` is the start time of that operation on the monotonic clock. `settled` has the notes of the
    steps that are known to have nothing to do, keyed by step ID. These steps succeed without being run.
    """

    def __init__(
        self,
        plan: Plan,
        cluster: Cluster,
        emit: Callable[[Event], None],
        *,
        patience: float | None = None,
        began: float | None = None,
        settled: Mapping[str, Sequence[str]] | None = None,
    ) -> None:
        self._plan = plan
        self._patience = patience
        self._emit = emit
        self._began = time.monotonic() if began is None else began
        self._results: dict[str, StepResult] = {}
        self._changes: dict[str, list[Change]] = {step_id: [] for step_id in plan.steps}
        self._settled = settled or {}
        self._effects = Effects()
        self._notes: list[str] = []
        self._interrupted = False
        self._withheld: list[StepFinished] = []
        """The events of the steps that failed or were blocked without a connection, which may yet be repeated."""
        self._cluster = cluster
        self._ended = {step_id: asyncio.Event() for step_id in plan.steps}

    async def run(self) -> Report:
        """Run all steps and return the report. If the run is cancelled, the report has `interrupted` set.

        No step is still running when this method exits, for whatever reason, so the caller can release the hosts'
        locks.
        """
        order = self._plan.order()
        self._emit(RunStarted(self._cluster.topology.cluster, tuple(order)))
        tasks = [asyncio.create_task(self._when_ready(step), name=step.id) for step in order]
        try:
            await asyncio.gather(*tasks)
            self._interrupted = await self._reconnected()
        except asyncio.CancelledError:
            self._interrupted = True
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        self._publish_withheld()
        for step in order:
            if step.id not in self._results:
                self._finish(step, StepState.INTERRUPTED, self._now())
        report = self._report()
        self._emit(RunFinished(report))
        return report

    async def _reconnected(self) -> bool:
        """Connect again if steps have failed for the lack of a connection. Healing does not wait meanwhile."""
        if not self._withheld:
            return False
        async with self._cluster.reservations.suspended():
            return await self._cluster.reconnection.restore()

    def _publish_withheld(self) -> None:
        """Report the withheld steps. If they will be repeated, they have not failed and have blocked nothing."""
        for event in self._withheld:
            result = event.result
            if not self._cluster.reconnection.restored:
                self._emit(event)
            elif result.state is StepState.FAILED:
                self._results[result.step.id] = replace(result, state=StepState.INTERRUPTED, problems=())
                self._emit(StepFinished(self._results[result.step.id]))

    async def _when_ready(self, step: Step) -> None:
        for need in step.needs:
            await self._ended[need].wait()
        if not all(self._results[need].state.good for need in step.needs):
            self._finish(step, StepState.BLOCKED, self._now())
        elif step.id in self._settled:
            self._pass_settled(step)
        else:
            await self._run_step(step)
        self._ended[step.id].set()

    def _pass_settled(self, step: Step) -> None:
        for text in self._settled[step.id]:
            self._note(step, text)
        self._finish(step, StepState.OK, self._now())

    async def _run_step(self, step: Step) -> None:
        started = self._now()
        self._emit(StepStarted(step, started))
        try:
            with waiting_for(step.id):
                problems = await self._do(step)
        except asyncio.CancelledError:
            self._finish(step, StepState.INTERRUPTED, started)
            raise
        except _Blocked:
            self._finish(step, StepState.BLOCKED, started)
        except MeshctlError as error:
            detailed = await with_versions(error, self._cluster.hosts)
            found = (_with_node_names(problem, self._cluster.topology) for problem in _problems(detailed, step))
            late = all(isinstance(one, CommandTimeout | WaitError) for one in single(error))
            await self._fail(step, started, await self._with_overload(found) if late else tuple(found), error)
        except Exception as error:  # noqa: BLE001  (a defect of one role must not take the others' steps down)
            crash = _bug(error, step)
            self._finish(step, StepState.FAILED, started, (crash,), trace=traceback.format_exc())
        else:
            if problems:
                await self._fail(step, started, problems)
            else:
                self._finish(step, StepState.CHANGED if self._changes[step.id] else StepState.OK, started)

    async def _fail(
        self, step: Step, started: float, problems: tuple[Problem, ...], error: MeshctlError | None = None
    ) -> None:
        reconnection = self._cluster.reconnection
        if not await reconnection.explains(step.id, error):
            self._finish(step, StepState.FAILED, started, problems)
            return
        self._emit(Progressed(step, f"lost the connection to {', '.join(reconnection.lost_hosts)}", self._now()))
        self._withheld.append(StepFinished(self._store(step, StepState.FAILED, started, problems)))

    async def _do(self, step: Step) -> tuple[Problem, ...]:
        if step.kind is Kind.VERIFY:
            return await self._gate(step)
        async with self._cluster.reservations.reserve(*step.reservations):
            await step.do(self._view(step, read_only=step.kind is Kind.PREPARE))
        return ()

    async def _gate(self, step: Step) -> tuple[Problem, ...]:
        """Repeat a health check until it passes, fails permanently or times out, and return the remaining problems."""
        cluster = self._view(step, read_only=True)
        given_up = await self._awaited(step)
        seen: tuple[Problem, ...] = ()
        timeout = step.deadline if self._patience is None else self._patience
        daemons = SilentDaemons(cluster)

        async def check() -> str:
            nonlocal seen
            found = await daemons.mark_hopeless(await _check_gate(cluster, step))
            if found and found != seen:
                self._emit(GateWaits(step, found, self._now()))
            seen = found
            hopeless = any(problem.final for problem in found) or _all_on_hosts(given_up, found)
            left = sum(one.seen.amount if isinstance(one.seen, Remaining) else 1 for one in found)
            return "" if hopeless else Remaining("; ".join(p.what for p in found), left)

        # The first attempts of all health checks start at once. On a busy host, that alone can make a daemon's answer
        # late, and use up the time. Only a caller that does not wait at all gets the verdict of a single attempt.
        attempts = 2 if timeout else 1
        try:
            await until("its health check", check, timeout=timeout, every=step.patience.poll, attempts=attempts)
        except WaitError:
            seen = await self._with_overload(await with_causes(cluster, seen))
        else:
            seen = await with_causes(cluster, seen)
        if seen and _all_on_hosts(given_up, seen):
            raise _Blocked
        return tuple(problem for problem in seen if problem.host not in given_up)

    async def _with_overload(self, problems: Iterable[Problem]) -> tuple[Problem, ...]:
        """End the advice of problems whose time has run out with the overloaded hosts, unless a cause is known."""
        found = tuple(problems)
        if any(problem.cause for problem in found):
            return found
        slow = await overload(self._cluster.hosts)
        return tuple(replace(problem, advice=f"{problem.advice}\n{slow}".strip()) for problem in found)

    async def _awaited(self, step: Step) -> frozenset[str]:
        """Wait for the parallel steps that a health check needs, and return the hosts on which such a step failed."""
        names = step.patience.awaits()
        concurrent = [other for other in self._plan.steps.values() if other.kind is Kind.APPLY and other.role in names]
        for other in concurrent:
            await self._ended[other.id].wait()
        return frozenset(other.node or "" for other in concurrent if not self._results[other.id].state.good)

    def _view(self, step: Step, *, read_only: bool) -> Cluster:
        hosts: dict[str, Host] = {
            name: ReadOnlyHost(host) if read_only else RecordingHost(host, self._recorder(step))
            for name, host in self._cluster.hosts.items()
        }
        return replace(
            self._cluster,
            hosts=hosts,
            changed=lambda: self._effects.among(self._plan.ancestors(step.id)),
            harmless=partial(self._effects.declare_harmless, step.id),
            harmless_part=partial(self._effects.harmless_part, step.id),
            note=lambda text: self._note(step, text),
            progress=lambda text: self._emit(Progressed(step, text, self._now())),
        )

    def _recorder(self, step: Step) -> Record:
        def record(seen: HostChange) -> None:
            change = Change(step.id, seen.host, seen.kind, seen.target, seen.reason)
            self._changes[step.id].append(change)
            self._effects.record_change(step.id)
            self._emit(Changed(change, self._now()))

        return record

    def _note(self, step: Step, text: str) -> None:
        if text not in self._notes:
            self._notes.append(text)
            self._emit(Noted(step, text, self._now()))

    def _now(self) -> float:
        return time.monotonic() - self._began

    def _finish(
        self, step: Step, state: StepState, started: float, problems: tuple[Problem, ...] = (), *, trace: str = ""
    ) -> None:
        event = StepFinished(self._store(step, state, started, problems), trace)
        if state is StepState.BLOCKED and self._withheld:
            self._withheld.append(event)
        else:
            self._emit(event)

    def _store(self, step: Step, state: StepState, started: float, problems: tuple[Problem, ...]) -> StepResult:
        self._results[step.id] = StepResult(step, state, started, self._now(), tuple(self._changes[step.id]), problems)
        return self._results[step.id]

    def _report(self) -> Report:
        return report_of(
            self._cluster.topology.cluster,
            self._results.values(),
            wall_s=self._now(),
            path=critical_path(self._results),
            notes=self._notes,
            interrupted=self._interrupted,
        )


def report_of(
    cluster: str,
    results: Iterable[StepResult],
    *,
    wall_s: float,
    path: tuple[StepResult, ...],
    notes: Iterable[str],
    interrupted: bool = False,
) -> Report:
    """Build the report of a run, including this process's CPU time and peak memory so far."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return Report(
        cluster=cluster,
        results=tuple(results),
        wall_s=wall_s,
        critical_path=path,
        interrupted=interrupted,
        cpu_s=usage.ru_utime + usage.ru_stime,
        max_rss_mb=usage.ru_maxrss / 1024,  # Linux counts it in KiB (getrusage(2))
        notes=tuple(notes),
    )


def critical_path(results: Mapping[str, StepResult]) -> tuple[StepResult, ...]:
    """Return the chain of steps that determined the run's duration.

    The chain is traced back from the last step, always through the dependency that finished last.
    """
    if not results:
        return ()
    path = [max(results.values(), key=lambda result: result.ended)]
    while path[-1].step.needs:
        path.append(max((results[need] for need in path[-1].step.needs), key=lambda result: result.ended))
    return tuple(reversed(path))


async def _check_gate(cluster: Cluster, step: Step) -> tuple[Problem, ...]:
    """Run a health check once and return its problems, converting any MeshctlError into problems."""
    try:
        return tuple(await step.do(cluster) or ())
    except MeshctlError as error:
        return _problems(await with_versions(error, cluster.hosts), step)


def _all_on_hosts(hosts: Collection[str], problems: Iterable[Problem]) -> bool:
    return all(problem.host in hosts for problem in problems)


def _problems(error: MeshctlError, step: Step) -> tuple[Problem, ...]:
    """Convert an error into one Problem for each affected host."""
    return tuple(
        replace(problem_of(one, step.node or ""), final=isinstance(one, _NOT_RETRYABLE)) for one in single(error)
    )


def _with_node_names(problem: Problem, topology: Topology) -> Problem:
    """Add advice that maps the loopback addresses in a problem to node names.

    Daemons identify their peers by address, as in "peer node 10.50.1.3:8443 is down".
    """
    words = set(re.findall(r"\d+(?:\.\d+){3}", problem.what))
    named = [f"{node.loopback} is {node.name}" for node in topology.nodes if str(node.loopback) in words]
    if problem.advice or not named:
        return problem
    return replace(problem, advice=f"{', '.join(named)}. Check that all hosts are up, then run meshctl again.")


def _bug(error: Exception, step: Step) -> Problem:
    return Problem(
        host=step.node or "",
        what=f"internal error in {step.id}: {type(error).__name__}: {error}",
        expected="",
        seen="",
        advice="The full trace is in the run's log; please report it.",
    )
