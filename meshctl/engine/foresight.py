"""Find out what a run would refuse or create, so that meshctl can report it before it changes anything."""

import asyncio
from collections.abc import Callable
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope, problem_of
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Event, Kind, Report, RunFinished, RunStarted, StepFinished, StepResult, StepState
from meshctl.engine.executor import report_of
from meshctl.engine.plan import Plan
from meshctl.engine.preview import Preview, Previewer
from meshctl.errors import HostError, HostsError, MeshctlError, RefusedError, single
from meshctl.host.base import Host
from meshctl.host.views import remembering


def refusal_report(plan: Plan, preview: Preview, cluster: str, emit: Callable[[Event], None]) -> Report | None:
    """Emit and return a failure report if any step refused to run in the preview, or else return None.

    The report also includes all other permanent problems, so that the operator can fix them together.
    """
    if not any(problem.refused for _, problem in preview.problems):
        return None
    found: dict[str, tuple[Problem, ...]] = {}
    for step, problem in preview.problems:
        if problem.refused or problem.final:
            found[step] = (*found.get(step, ()), problem)
    results = [
        StepResult(
            step, StepState.FAILED if step.id in found else StepState.BLOCKED, 0, 0, problems=found.get(step.id, ())
        )
        for step in plan.order()
    ]
    report = report_of(cluster, results, wall_s=0, path=(), notes=("the run stopped before its first change",))
    emit(RunStarted(cluster, tuple(plan.order())))
    for result in results:
        emit(StepFinished(result))
    emit(RunFinished(report))
    return report


async def foresee(plan: Plan, cluster: Cluster) -> None:
    """Raise the first error that a role of the plan can foresee."""
    await asyncio.gather(*(role.foresee(cluster) for role in _planned_roles(plan, cluster)))


async def with_foreseen_refusals(preview: Preview, plan: Plan, cluster: Cluster) -> Preview:
    """Add what `foresee` would refuse to a preview that has changes and no problem.

    Any other error becomes a note, because it may be cured by an option of the run, such as the owner's key.
    """
    if preview.empty or preview.problems:
        return preview
    problems: list[tuple[str, Problem]] = []
    notes = list(preview.notes)
    for role in _planned_roles(plan, cluster):
        try:
            await role.foresee(cluster)
        except MeshctlError as failure:
            for error in single(failure):
                if isinstance(error, RefusedError):
                    problems.append((f"{role.name}.prepare", problem_of(error, "")))
                else:
                    notes.append(f"a bootstrap may stop before its first change: {error}")
    return replace(preview, problems=tuple(problems), notes=tuple(notes))


def _planned_roles(plan: Plan, cluster: Cluster) -> list[Role]:
    planned = {step.role for step in plan.order()}
    return [role for role in roles_of(cluster.topology) if role.name in planned]


async def list_creations(plan: Plan, cluster: Cluster) -> tuple[str, ...]:
    """Return the sentences that name the disks which the plan would overwrite and the instances it would create."""
    applied: dict[str, dict[str, Host]] = {}
    for step in plan.order():
        if step.kind is Kind.APPLY and step.node:
            applied.setdefault(step.role, {})[step.node] = cluster.hosts[step.node]
    roles = [role for role in roles_of(cluster.topology) if role.name in applied]
    views = [cluster if one.scope is Scope.CLUSTER else replace(cluster, hosts=applied[one.name]) for one in roles]
    found = await asyncio.gather(*(role.list_creations(view) for role, view in zip(roles, views, strict=True)))
    return tuple(sentence for sentences in found for sentence in sentences)


async def check_new_machine(plan: Plan, cluster: Cluster, new: str) -> None:
    """Preview a bootstrap and raise an error if the initial host check or any step would reject the new machine.

    Commands call this function before they change the other hosts. Membership records of the node's previous machine
    are ignored, because they are about to be removed.
    """
    async with remembering(cluster.hosts) as hosts:
        preview = await Previewer(plan, replace(cluster, hosts=hosts)).run()
    found = [
        problem
        for step, problem in preview.problems
        if problem.refused or (problem.final and not plan.steps[step].needs)
        if problem.host == new and not problem.former
    ]
    if found:
        raise HostsError([_error(problem) for problem in found], "nothing was changed, because of these problems:")


def _error(problem: Problem) -> HostError:
    kind = RefusedError if problem.refused else HostError
    seen = f": {problem.seen}" if problem.seen else ""
    return kind(problem.host, f"{problem.what}{seen}", advice=problem.advice)
