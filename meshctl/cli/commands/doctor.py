# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`doctor`: who may fail, which known issues the cluster has, and what to do."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.examining import COLOURS, examination, hanging, timeout_option, width
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.options import Options, topology_argument
from meshctl.cli.view.output import Style, coloured, emit_json

if TYPE_CHECKING:
    from meshctl.condition.gather import Examination
    from meshctl.condition.margin import Reason
    from meshctl.condition.prognosis import Prognosis
    from meshctl.contract.condition import Finding


@click.command(short_help="Why the cluster is as it is, who may fail, and what to do.")
@topology_argument
@timeout_option
@click.pass_obj
def doctor(options: Options, topology: Path, *, timeout: float) -> int:
    """Tell which host or cable may fail now, which may not, and why; then known issues, with evidence and fix.

    Whatever else is not as it should be comes last.
    Exits with 0 when nothing is to be done, with 4 otherwise. Changes nothing and takes no lock.
    """
    import asyncio

    from meshctl.condition.prognosis import prognosis
    from meshctl.topology import load

    found = asyncio.run(examination(load(topology), options, timeout))
    expected = prognosis(found)
    if options.json:
        emit_json("doctor", as_json(found, expected))
    else:
        click.echo("\n".join(lines(found, expected, style=coloured(sys.stdout), columns=width())), color=True)
    return 0 if found.state == "healthy" else UNHEALTHY


def lines(found: "Examination", expected: "Prognosis", *, style: Style, columns: int | None) -> Iterator[str]:
    """The report."""
    headline = style(found.headline, COLOURS[found.verdict()])
    yield from hanging(f"{headline}: ", str(expected), columns, visible=len(found.headline) + 2)
    for name, error in found.unreachable.items():
        yield from hanging(f"  {name} is down: ", error.message, columns)
        fix = "Switch it on, or check its management network. If it is permanently lost: "
        yield from hanging("    fix: ", f"{fix}`meshctl replace {found.topology.source} {name}`", columns)
    for name, reasons in expected.nodes.items():
        yield from _verdict(name, reasons, style, columns, _carried(found, name))
    for name, reasons in expected.cables.items():
        yield from _verdict(f"cable {name}", reasons, style, columns, "")
    for finding in (*found.findings, *found.advisories):
        yield ""
        title = style(f"note: {finding.issue}", "yellow") if finding.advisory else style(finding.issue, "red")
        yield f"{title} on {finding.host}"
        for label, text in (("seen", finding.evidence), ("shown by", finding.command), ("fix", finding.fix)):
            yield from hanging(f"  {label + ':':<10}", text, columns)
    yield from _complaints(found, style, columns)


def _complaints(found: "Examination", style: Style, columns: int | None) -> Iterator[str]:
    """What gates say, the causes in full."""
    from meshctl.cli.view.summary import EFFECTS
    from meshctl.condition.prognosis import by_cause

    causes, effects = by_cause(found)
    for layer, problem in causes:
        yield ""
        where = f" on {problem.host}: "
        yield from hanging(style(layer, "yellow") + where, problem.what, columns, visible=len(layer + where))
        for label in ("expected", "seen", "command", "advice"):
            if text := getattr(problem, label):
                yield from hanging(f"  {label + ':':<10}", text, columns)
    if effects:
        yield ""
        yield EFFECTS
        for layer, problem in effects:
            yield from hanging(f"  {layer} on {problem.host}: ", problem.what, columns)


def _verdict(name: str, reasons: "Sequence[Reason]", style: Style, columns: int | None, carried: str) -> Iterator[str]:
    if not reasons:
        yield from hanging(f"  {style(f'{name} may fail', 'green')}", carried, columns, visible=len(name) + 11)
        return
    yield f"  {style(f'{name} may not fail', 'red')}:"
    for reason in reasons:
        yield from hanging("    ", str(reason), columns)


def _carried(found: "Examination", name: str) -> str:
    """What moves or stops with a host; not a blocker, but good to know."""
    carried = _carries(found, name)
    return f"; with it goes {', '.join(carried)}" if carried else ""


def as_json(found: "Examination", expected: "Prognosis") -> dict[str, Any]:
    """All keys but `schema`."""
    from meshctl.condition.prognosis import problems

    return {
        "cluster": found.topology.cluster,
        "state": found.state,
        "margin": {
            "hosts": expected.hosts,
            "nodes": {
                name: {**_answer(reasons), "carries": _carries(found, name)} for name, reasons in expected.nodes.items()
            },
            "cables": {name: _answer(reasons) for name, reasons in expected.cables.items()},
        },
        "unreachable": [{"host": name, "what": error.message} for name, error in found.unreachable.items()],
        "issues": [_issue(finding) for finding in found.findings],
        "notes": [_issue(finding) for finding in found.advisories],
        "diseases": [  # the same by its former keys
            {"disease": f.issue, "host": f.host, "evidence": f.evidence, "command": f.command, "cure": f.fix}
            for f in found.findings
        ],
        "problems": [
            {"layer": layer, **{key: asdict(problem)[key] for key in _PROBLEM}} for layer, problem in problems(found)
        ],
    }


_PROBLEM = ("host", "what", "expected", "seen", "command", "advice")


def _issue(finding: "Finding") -> dict[str, str]:
    return {key: getattr(finding, key) for key in ("issue", "host", "evidence", "command", "fix")}


def _answer(reasons: "Sequence[Reason]") -> dict[str, Any]:
    return {"may_fail": not reasons, "reasons": [{"about": one.about, "text": one.text} for one in reasons]}


def _carries(found: "Examination", name: str) -> list[str]:
    return [what for condition in found.conditions.values() for what in condition.carries.get(name, ())]
