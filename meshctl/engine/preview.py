"""A preview of a bootstrap, produced by running each role's `apply` on dry-run hosts.

A dry run changes nothing, so all roles can run concurrently. Each role runs `prepare` before `apply`. `BatchReader`
batches the queries across all hosts, so the number of round trips equals the longest chain of queries in any role.

A step may fail merely because a planned change, from the step itself or from a dependency, has not been applied. Its
remaining work is then reported as unknown. A failed step or health check is reported as a problem only if no planned
change precedes it. The exception is a refusal to overwrite data that meshctl did not create. Such a refusal is always a
problem, because no earlier step can resolve it.
"""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, problem_of
from meshctl.engine.effects import Effects
from meshctl.engine.events import Change, Kind, Step
from meshctl.engine.plan import Plan
from meshctl.errors import MeshctlError, RefusedError, single
from meshctl.host.base import Host, HostChange, Record
from meshctl.host.dryrun import BatchReader, DryRunHost, Unknowable
from meshctl.reminders import waiting_for
from meshctl.services.apt.versions import with_versions
from meshctl.state import VolatileState

DAEMON_TIMEOUT = 5
"""The extra time in seconds to wait for steps that depend on planned changes, once all other steps have finished.

The time is short because these steps may query daemons that do not exist yet. A Ceph client, for example, would wait
half a minute for its monitors. Queries that need no daemon get LOCAL_TIMEOUT instead, because their results may show
that the run is unsafe.
"""

LOCAL_TIMEOUT = 60.0
"""The extra time in seconds for queries that need no daemon, such as apt on a slow host.

A limit is needed because a failing disk may never respond.
"""

_POLL_INTERVAL = 0.1
"""The interval in seconds between checks for pending queries."""


@dataclass(frozen=True, slots=True)
class Unknown:
    """A step that cannot be fully previewed until other steps have run. The field `after` lists those steps."""

    step: str
    host: str
    what: str
    after: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Preview:
    """The changes that a bootstrap would apply and the problems that it would encounter."""

    changes: tuple[Change, ...]
    unknown: tuple[Unknown, ...]
    problems: tuple[tuple[str, Problem], ...]
    """The problems at which a bootstrap would stop, each with the ID of its step."""
    notes: tuple[str, ...] = ()
    """Notes about future risks, and about settings that differ from the topology but will not be changed."""
    margin: tuple[str, str] | None = None
    """The cluster's fault tolerance before and after the changes, or None if it stays the same."""
    creations: tuple[str, ...] = ()
    """The sentences that name the disks which would be overwritten and the instances which would be created."""

    @property
    def passing(self) -> str:
        """A description of the health check failures that may resolve on their own, or "" if there are none."""
        return "; ".join(found.what for step, found in self.problems if step.endswith(".verify") and not found.final)

    @property
    def empty(self) -> bool:
        """Whether a bootstrap would find nothing to do."""
        return not (self.changes or self.unknown or self.problems)


@dataclass
class Previewer:
    """A single-use runner that previews a plan without changing the hosts."""

    plan: Plan
    cluster: Cluster
    _changes: dict[str, list[Change]] = field(default_factory=dict)
    _errors: dict[str, Exception] = field(default_factory=dict)
    _gates: dict[str, tuple[Problem, ...]] = field(default_factory=dict)
    """The problems of each failing health check, keyed by step ID."""
    _notes: dict[str, dict[str, None]] = field(default_factory=dict)
    """The informational messages of each step, keyed by step ID."""
    _effects: Effects = field(default_factory=Effects)
    _to_recheck: set[str] = field(default_factory=set)
    """The steps that called `cluster.changed()`. These steps run again once all planned changes are known."""
    _silent: set[str] = field(default_factory=set)
    """The steps whose dry run has not finished."""

    def __post_init__(self) -> None:
        self._state = VolatileState(self.cluster.state.path, self.cluster.state.seal)
        self._reader = BatchReader(self.cluster.hosts.values())

    async def run(self) -> Preview:
        """Dry-run every step and return the combined preview."""
        steps = self.plan.order()
        with waiting_for("the preview of the changes"):
            await self.try_steps()
            await self._ask_again([step for step in steps if step.id in self._to_recheck - self._silent])
            await self._look_again([step for step in steps if step.kind is Kind.VERIFY])
        unknown = [self._unknown(step) for step in steps if self._lies_behind_changes(step)]
        return Preview(
            changes=tuple(change for step in steps for change in self._changes.get(step.id, ())),
            unknown=tuple(unknown),
            problems=tuple(self._faults(steps)),
            notes=tuple(dict.fromkeys(note for step in steps for note in self._notes_of(step))),
        )

    async def try_steps(self) -> None:
        """Dry-run every step once."""
        steps = self.plan.order()
        roles = dict.fromkeys(step.role for step in steps)
        await self._ask_all([[step for step in steps if step.role == role] for role in roles])

    def refusals(self) -> list[Problem]:
        """Return the refusals of the steps that have been tried so far, in the order of the plan."""
        return [
            problem_of(error, step.node or "")
            for step in self.plan.order()
            for error in _refusals(self._errors.get(step.id))
        ]

    async def _ask_all(self, groups: Sequence[Sequence[Step]]) -> None:
        """Dry-run all groups of steps concurrently, with a time limit for groups that depend on planned changes."""
        self._silent |= {step.id for steps in groups for step in steps}
        asking = {asyncio.create_task(self._ask_role(steps)): steps for steps in groups}
        loop, deadline = asyncio.get_running_loop(), float("inf")
        try:
            while asking and loop.time() < deadline + (LOCAL_TIMEOUT if self._reader.local else 0):
                if deadline == float("inf") and all(map(self._behind_others, asking.values())):
                    deadline = loop.time() + max(
                        float(host.patience(DAEMON_TIMEOUT)) for host in self.cluster.hosts.values()
                    )
                left = None if deadline == float("inf") else max(deadline - loop.time(), _POLL_INTERVAL)
                done, _ = await asyncio.wait(asking, timeout=left, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    del asking[task]
                    task.result()
        finally:
            for task in asking:
                task.cancel()
            await asyncio.gather(*asking, return_exceptions=True)
        self._errors = dict.fromkeys(self._silent, Unknowable("no answer yet")) | self._errors

    async def _ask_role(self, steps: Sequence[Step]) -> None:
        """Dry-run the steps of one role. If `prepare` fails, skip the other steps, which rely on its results."""
        first = [step for step in steps if step.kind is Kind.PREPARE]
        rest = [step for step in steps if step.kind is not Kind.PREPARE]
        await asyncio.gather(*map(self._ask, first))
        if failed := [self._errors[step.id] for step in first if step.id in self._errors]:
            self._errors |= {step.id: Unknowable(str(failed[0])) for step in rest}
            return
        await asyncio.gather(*map(self._ask, rest))

    async def _ask_again(self, steps: Sequence[Step]) -> None:
        """Repeat the dry run of the steps that depend on other steps' changes, now that these changes are known."""
        if not self._changes:
            return
        for step in steps:
            self._changes.pop(step.id, None)
            self._effects.forget(step.id)
            self._errors.pop(step.id, None)
        await self._ask_all([[step] for step in steps])

    async def _look_again(self, gates: Sequence[Step]) -> None:
        """Repeat the failed health checks after the dry run has finished.

        A role's dry run executes at the same time as its health check, and may resolve the problem that the check
        found. The `wiring` role is an example.
        """
        failed = [step for step in gates if step.id in self._gates and not self._before(step)]
        for step in failed:
            del self._gates[step.id]
        await asyncio.gather(*(self._ask(step) for step in failed))

    async def _ask(self, step: Step) -> None:
        try:
            problems = await step.do(self._view(step)) or ()
            if found := tuple(problem for problem in problems if not problem.unproven):
                self._gates[step.id] = found
        except MeshctlError as error:
            self._errors[step.id] = await with_versions(error, self.cluster.hosts)
        except Exception as error:  # noqa: BLE001  (a role may raise anything after a simulated change)
            self._errors[step.id] = error
        self._silent.discard(step.id)

    def _view(self, step: Step) -> Cluster:
        hosts: dict[str, Host] = {
            name: DryRunHost(host, self._reader, self._recorder(step)) for name, host in self.cluster.hosts.items()
        }
        return replace(
            self.cluster,
            hosts=hosts,
            state=self._state,
            note=lambda text: self._notes.setdefault(step.id, {}).update({text: None}),
            changed=lambda: self._changed(step),
            harmless=lambda: self._effects.declare_harmless(step.id),
            harmless_part=lambda: self._effects.harmless_part(step.id),
        )

    def _notes_of(self, step: Step) -> Iterable[str]:
        """Return a step's notes.

        The notes of a health check are omitted if planned changes would make them obsolete.
        """
        return () if step.kind is Kind.VERIFY and self._before(step) else self._notes.get(step.id, ())

    def _recorder(self, step: Step) -> Record:
        def record(seen: HostChange) -> None:
            change = Change(step.id, seen.host, seen.kind, seen.target, seen.reason, seen.diff)
            self._changes.setdefault(step.id, []).append(change)
            self._effects.record_change(step.id)

        return record

    def _changed(self, step: Step) -> frozenset[str]:
        self._to_recheck.add(step.id)
        return self._effects.among(self.plan.ancestors(step.id))

    def _before(self, step: Step) -> tuple[str, ...]:
        """Return the steps whose planned changes can affect the given step.

        The candidates are the step itself, its dependencies, and the steps of the roles that it waits for.
        """
        ancestors = self.plan.ancestors(step.id) | {step.id}
        awaited = step.patience.awaits() if step.kind is Kind.VERIFY else ()
        return tuple(one for one in self._changes if one in ancestors or self.plan.steps[one].role in awaited)

    def _behind_others(self, steps: Sequence[Step]) -> bool:
        """Return whether each given step depends on a planned change by a step outside this group."""
        own = {step.id for step in steps}
        return all(not own.issuperset(self._before(step)) for step in steps)

    def _lies_behind_changes(self, step: Step) -> bool:
        error = self._errors.get(step.id)
        return error is not None and step.kind is not Kind.VERIFY and bool(self._before(step)) and not _refusals(error)

    def _unknown(self, step: Step) -> Unknown:
        return Unknown(step.id, step.node or "", str(self._errors[step.id]), self._before(step))

    def _faults(self, steps: list[Step]) -> list[tuple[str, Problem]]:
        """Return the problems that a bootstrap would encounter, omitting those of steps that it would not reach."""
        return [(step.id, problem) for step in steps for problem in self._found(step)]

    def _found(self, step: Step) -> Iterator[Problem]:
        if self._before(step) or self._fails_before(step):
            yield from (problem_of(error, step.node or "") for error in _refusals(self._errors.get(step.id)))
            return
        yield from self._gates.get(step.id, ())
        if step.id in self._errors:
            yield from (problem_of(error, step.node or "") for error in single(_expected_error(self._errors[step.id])))

    def _fails_before(self, step: Step) -> bool:
        return not (self._errors.keys() | self._gates.keys()).isdisjoint(self.plan.ancestors(step.id))


def _refusals(error: Exception | None) -> list[RefusedError]:
    return [one for one in single(error) if isinstance(one, RefusedError)] if isinstance(error, MeshctlError) else []


def _expected_error(error: Exception) -> MeshctlError:
    """Return the error if it is a MeshctlError. Any other exception is a bug and is raised."""
    if not isinstance(error, MeshctlError):
        raise error
    return error
