"""Format the summary of a finished run: its result, problems, next steps and timing."""

from collections.abc import Iterator
from dataclasses import replace

from meshctl.cli.view.notes import merge_notes
from meshctl.cli.view.output import Style, counted, one_line
from meshctl.cli.view.wrapping import field_line, wrap_lines
from meshctl.contract.role import Problem
from meshctl.engine.discovery import discover, roots
from meshctl.engine.events import Kind, Report, StepState

EFFECTS = "These problems may be caused by the problems above:"

_LINES = 7
"""The maximum number of lines of a host's output that the summary shows after the first line.

The run log contains the full output.
"""


def summarize(
    report: Report,
    *,
    again: str,
    log: str,
    style: Style,
    verdicts: tuple[str, str] | None = None,
    columns: int | None = None,
) -> str:
    """Return the summary of a run, wrapped to `columns`.

    `again` is the command that resumes the run, `log` is the path of its log, and `verdicts` contains the headlines for
    success and failure.
    """
    parts = [_headline(report, style, verdicts or (f"{report.cluster} is healthy", f"{report.cluster} is not healthy"))]
    causes, effects = _by_cause(report)
    parts += [_problem(problem, places, style) for problem, places in causes.items()]
    if effects:
        parts.append(_effect_lines(effects))
    if not report.ok:
        parts.append(_next_steps(report, again))
    if report.critical_path and not report.interrupted:
        parts.append(_critical_path(report))
    return "\n\n".join([wrap_lines(part, columns) for part in (*parts, [f"Log: {log}"])])


def _headline(report: Report, style: Style, verdicts: tuple[str, str]) -> Iterator[str]:
    if report.stopped:
        yield style(f"{report.cluster}: stopped", "red") + f" after {report.wall_s:.1f} s: {report.stopped}"
        yield f"  {report.stopped.advice}"
    elif report.interrupted:
        yield style(f"{report.cluster}: interrupted", "magenta") + f" after {report.wall_s:.1f} s"
    elif _never_began(report):
        yield style(f"{report.cluster}: refused", "red") + ", nothing was changed"
        return
    elif report.ok:
        yield style(verdicts[0], "green") + f", {_what_changed(report)}, {report.wall_s:.1f} s"
    else:
        yield style(verdicts[1], "red") + f", {_what_changed(report)}, {report.wall_s:.1f} s"
    counts = [(state, sum(1 for result in report.results if result.state is state)) for state in StepState]
    steps = ", ".join(f"{number} {state}" for state, number in counts if number)
    yield f"  steps: {steps or 'none'}; controller: {report.cpu_s:.1f} s CPU, {report.max_rss_mb:.0f} MB"
    yield from (f"  note: {one_line(note)}" for note in merge_notes(report.notes))


def _never_began(report: Report) -> bool:
    """Return whether the run was refused before any step succeeded or changed a host."""
    return report.refused and not report.changes and not any(one.state.good for one in report.results)


def _what_changed(report: Report) -> str:
    if not report.changes:
        return "nothing had to be changed" if report.ok else "nothing was changed"
    hosts = {change.host for change in report.changes}
    return f"{counted(len(report.changes), 'change')} on {counted(len(hosts), 'host')}"


def _critical_path(report: Report) -> Iterator[str]:
    total = sum(result.seconds for result in report.critical_path)
    slowest = sorted(report.critical_path, key=lambda result: result.seconds)[-5:]
    yield f"The slowest steps on the critical path of {total:.1f} s:"
    for result in (result for result in report.critical_path if result in slowest):
        yield f"  {result.seconds:6.1f} s  {result.step.id}"


def _group_problems(report: Report) -> dict[Problem, dict[str, list[str]]]:
    """Group identical problems, and return the steps and hosts on which each problem occurred."""
    groups: dict[Problem, dict[str, list[str]]] = {}
    for result in report.results:
        for problem in result.problems:
            hosts = groups.setdefault(replace(problem, host=""), {}).setdefault(result.step.id, [])
            hosts += [problem.host] if problem.host not in {"", result.step.node} else []
    return groups


Groups = dict[Problem, dict[str, list[str]]]


def _by_cause(report: Report) -> tuple[Groups, Groups]:
    """Split the problems into root causes and their consequences.

    A problem is a root cause if its role does not depend on another unhealthy role. A refusal to make an
    unsafe change is always a root cause.
    """
    groups = _group_problems(report)
    role_of_step = {step: step.partition("@")[0].partition(".")[0] for places in groups.values() for step in places}
    lowest = roots(set(role_of_step.values()), discover())
    causes = {
        problem: places
        for problem, places in groups.items()
        if problem.refused or any(role_of_step[step] in lowest for step in places)
    }
    return causes, {problem: places for problem, places in groups.items() if problem not in causes}


def _effect_lines(effects: Groups) -> Iterator[str]:
    yield EFFECTS
    for problem, places in effects.items():
        yield f"  {_where(places)}: {one_line(problem.what)}"


def _where(places: dict[str, list[str]]) -> str:
    return "; ".join(f"{step} on {', '.join(hosts)}" if hosts else step for step, hosts in places.items())


def _problem(problem: Problem, places: dict[str, list[str]], style: Style) -> Iterator[str]:
    yield style(f"{_where(places)}:", "red") + f" {one_line(problem.what)}"
    # The message of a timeout already ends with the last observation.
    if problem.what.endswith(f": {problem.seen.strip()}"):
        problem = replace(problem, seen="")
    for name in ("expected", "seen", "command", "advice"):
        lines = getattr(problem, name).strip().splitlines()
        shown = lines if name in {"command", "advice"} else lines[: _LINES + 1]
        for number, line in enumerate(shown):
            yield field_line(name, line, continued=number > 0)


def _next_steps(report: Report, again: str) -> Iterator[str]:
    if _never_began(report):
        yield f"Fix this, then run again: {again}"
        return
    works = [r.step.role for r in report.results if r.step.kind is Kind.VERIFY and r.state.good]
    broken = dict.fromkeys(
        r.step.role for r in report.results if r.state in {StepState.FAILED, StepState.BLOCKED, StepState.INTERRUPTED}
    )
    yield f"Healthy roles: {', '.join(works) or 'none yet'}"
    yield f"Failed or not reached: {', '.join(broken)}"
    yield f"{'Resume' if report.interrupted else 'Fix this, then resume'} with: {again}"
    if any(result.step.kind is Kind.APPLY for result in report.results):
        yield "  Completed changes are kept. It is safe to run the command again."
