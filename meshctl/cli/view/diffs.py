"""Format the preview of a bootstrap as coloured diffs or as JSON."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any

from meshctl.cli.view.notes import merge_notes
from meshctl.cli.view.output import Style, counted, one_line
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import Verbatim, field_line
from meshctl.contract.layers import title_of
from meshctl.engine.discovery import discover
from meshctl.engine.events import Change
from meshctl.engine.preview import Preview, Unknown
from meshctl.host.base import Action

_COLOURS = (("+++", "white"), ("---", "white"), ("@@", "cyan"), ("+", "green"), ("-", "red"))

_KINDS = ("file", "command", "service")

COMMAND = 100
"""The length, in characters, at which `meshctl plan` truncates a command unless `-v` is given."""


def as_json(preview: Preview) -> dict[str, Any]:
    """Return the JSON output of `plan`, without the `schema` key."""
    return {
        "changes": [_change(change) for change in preview.changes],
        "unknown": [
            {"step": one.step, "host": one.host, "what": one.what, "after": list(one.after)} for one in preview.unknown
        ],
        "problems": [
            {"step": step, "host": p.host, "what": p.what, "expected": p.expected, "seen": p.seen, "advice": p.advice}
            for step, p in preview.problems
        ],
        "notes": list(preview.notes),
        "margin": dict(zip(("before", "after"), preview.margin, strict=True)) if preview.margin else None,
        "summary": {"hosts": len({change.host for change in preview.changes}), "changes": len(preview.changes)},
    }


def _change(change: Change) -> dict[str, str]:
    detail = {"diff": change.diff} if change.kind == "file" else {"command": change.target}
    place = {"step": change.step, "host": change.host, "kind": change.kind, "target": change.target}
    return {**place, **detail, "reason": change.reason}


def _actions() -> dict[str, str]:
    return {name: role.action for name, role in discover().items() if role.action}


def action_of(step: str) -> str:
    """Return the words that sum up all changes of the step's role, such as "run the smoke test", or ""."""
    return _actions().get(_role(step), "")


def lines(preview: Preview, *, style: Style, whole: bool = False) -> Iterator[str]:
    """Yield the text output of `plan`. If `whole` is true, it has every command in full, under the ID of its step."""
    actions = {} if whole else _actions()
    listed = [change for change in preview.changes if _role(change.step) not in actions]
    steps = (*(change.step for change in preview.changes), *(one.step for one in preview.unknown))
    summed_up = dict.fromkeys(actions[role] for role in map(_role, steps) if role in actions)
    for heading, changes in groupby(listed, key=lambda change: _heading(change.step, change.host, whole=whole)):
        yield style(heading, "white")
        for change in changes:
            yield from _lines_of(change, style, whole=whole)
        yield ""
    if unknown := [one for one in preview.unknown if _role(one.step) not in actions]:
        yield style("These parts may need more changes after those above:", "yellow")
        yield from _unknown_lines(unknown, whole=whole)
        yield ""
    for step, problem in preview.problems:
        yield style(f"{_heading(step, problem.host, whole=whole)}:", "red") + f" {one_line(problem.what)}"
        for name in ("expected", "seen", "command", "advice"):
            if text := getattr(problem, name):
                yield field_line(name, text)
    yield from (f"note: {one_line(note)}" for note in merge_notes(preview.notes))
    if preview.margin:
        yield style("The cluster's failure margin would change:", "yellow")
        yield columns([("before:", preview.margin[0]), ("after:", preview.margin[1])])
    yield _summary(preview, listed, list(summed_up), len(unknown))


def _role(step: str) -> str:
    return step.partition("@")[0].partition(".")[0]


def _heading(step: str, host: str, *, whole: bool) -> str:
    """Name the layer and the host of a step, or the step itself if `whole` is true."""
    name = step if whole else title_of(_role(step))
    return f"{name} on {host}" if host and not name.endswith(f"@{host}") else name


def _unknown_lines(unknown: Sequence[Unknown], *, whole: bool) -> Iterator[str]:
    if whole:
        yield from (f"  {one.step}: after {_first(one.after)}" for one in unknown)
    else:
        yield f"  {', '.join(dict.fromkeys(title_of(_role(one.step)) for one in unknown))}"


def overview(preview: Preview, hosts: Sequence[str], *, style: Style, more: str) -> Iterator[str]:
    """Yield a summary of the planned changes for the confirmation prompt, with counts for each role.

    `more` is the command that lists the changes in full.
    """
    counts: dict[str, dict[str, Counter[str]]] = {}
    for change in preview.changes:
        role_counts = counts.setdefault(change.step.partition("@")[0], {})
        role_counts.setdefault(change.host, Counter())[change.kind] += 1
    if counts:
        yield style("What would change:", "white")
        rows = [row for role, seen in counts.items() for row in _rows(role, seen, hosts)]
        total = {host: sum((seen.get(host, Counter()) for seen in counts.values()), Counter()) for host in hosts}
        yield columns([*rows, *_rows("in total", {host: seen for host, seen in total.items() if seen}, hosts)])
        yield f"  To see each change and its reason: {more}"
    if preview.unknown:
        roles = dict.fromkeys(_role(one.step) for one in preview.unknown)
        heading = "These roles cannot be fully planned until earlier steps have run: "
        yield style(heading, "yellow") + ", ".join(roles)
    yield from blocking_problems(preview, style)
    yield from (f"note: {one_line(note)}" for note in merge_notes(preview.notes))
    if not (counts or preview.unknown or preview.problems or preview.notes):
        yield "No changes are needed, but some health checks fail. Bootstrap would wait for them to pass."


def blocking_problems(preview: Preview, style: Style) -> Iterator[str]:
    """Yield a line for each problem that would stop a bootstrap."""
    for step, problem in preview.problems:
        yield style(f"Blocked: {step} on {problem.host}:", "red") + f" {one_line(problem.what)}"


def _rows(role: str, seen: Mapping[str, Counter[str]], hosts: Sequence[str]) -> Iterator[tuple[str, str, str]]:
    """Yield the table rows of one role, combining hosts that have the same numbers of changes."""
    alike: dict[str, list[str]] = {}
    for host in hosts:
        if host in seen:
            text = ", ".join(counted(seen[host][kind], kind) for kind in _KINDS if seen[host][kind])
            alike.setdefault(text, []).append(host)
    for i, (text, names) in enumerate(alike.items()):
        where = "every host" if len(names) == len(hosts) > 1 else ", ".join(names)
        yield ("" if i else role, where, text)


def _first(steps: tuple[str, ...]) -> str:
    return steps[0] if len(steps) == 1 else f"{steps[0]} and {counted(len(steps) - 1, 'other step')}"


def _lines_of(change: Change, style: Style, *, whole: bool) -> Iterator[str]:
    is_action = isinstance(change.reason, Action)
    if is_action and not whole:
        yield f"  {one_line(change.reason)}"
        return
    if change.kind != "file":
        command = one_line(change.target)
        if not whole and len(command) > COMMAND:
            command = f"{command[:COMMAND].rsplit(' ', 1)[0]} …"
        yield Verbatim(f"  {change.kind}  {command}")
        yield f"    {'to' if is_action else 'because:'} {one_line(change.reason)}"
        return
    yield f"  file  {change.target}"
    yield from (Verbatim(f"    {in_colour(line, style)}") for line in change.diff.splitlines())


def in_colour(line: str, style: Style) -> str:
    """Colour one line of a unified diff."""
    colour = next((colour for prefix, colour in _COLOURS if line.startswith(prefix)), "")
    return Verbatim(style(line, colour) if colour else line)


def _summary(preview: Preview, listed: Sequence[Change], actions: Sequence[str], unknown_steps: int) -> str:
    if preview.empty:
        return "Nothing to do: every host matches the topology."
    if not (preview.changes or preview.unknown):
        return f"Nothing to change, but {counted(len(preview.problems), 'problem')} to fix: see above"
    text = f"{counted(len(listed), 'change')} on {counted(len({change.host for change in listed}), 'host')}"
    if actions:
        text = (
            f"{text if listed else 'No changes'}; a bootstrap would {'also ' if listed else ''}{' and '.join(actions)}"
        )
    unknown = f"; {counted(unknown_steps, 'step')} cannot be fully planned yet" if unknown_steps else ""
    problems = f"; {counted(len(preview.problems), 'problem')} to fix first" if preview.problems else ""
    return text + unknown + problems
