# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `doctor` command, which diagnoses problems and reports which failures the cluster can survive."""

import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.examining import COLOURS, examination, json_state, patience, timeout_option
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import Style, coloured, emit_json, one_line
from meshctl.cli.view.wrapping import field_line, hanging, terminal_width, wrap_lines

if TYPE_CHECKING:
    from meshctl.condition.gather import Examination
    from meshctl.condition.margin import Reason
    from meshctl.condition.prognosis import Prognosis
    from meshctl.contract.condition import Finding
    from meshctl.errors import HostError

    PowerStates = Mapping[str, str | HostError]


@click.command(short_help="Diagnose problems and suggest fixes.", epilog=examples("doctor"))
@topology_argument
@timeout_option
@click.pass_obj
def doctor(options: Options, topology: Path, *, timeout: float) -> int:
    """Diagnose the cluster's problems, and report which losses of hosts or cables it would survive now.

    Known issues are listed first, each with evidence and a fix, followed by any other failed health checks.

    Exits with 0 if the cluster is healthy, and with 4 otherwise. This command changes nothing and takes no lock.
    """
    import asyncio

    from meshctl.condition.prognosis import prognosis
    from meshctl.topology import load

    loaded = load(topology)
    found = asyncio.run(examination(loaded, options, patience(loaded, timeout), advice=True))
    expected = prognosis(found)
    power = _power_states(found, timeout) if options.lab is None else {}
    if options.json:
        emit_json("doctor", as_json(found, expected, power))
    else:
        report = lines(found, expected, style=coloured(sys.stdout), columns=terminal_width(sys.stdout), power=power)
        click.echo("\n".join(report), color=True)
    return 0 if found.state == "healthy" else UNHEALTHY


def _power_states(found: "Examination", timeout: float) -> "PowerStates":
    """Query the BMCs of the unreachable hosts."""
    from meshctl.services.redfish import Redfish, on_each

    nodes = [node for node in found.topology.nodes if node.bmc and node.name in found.unreachable]
    return on_each(found.topology, nodes, Redfish.state, timeout)


def _unreachable_lines(
    found: "Examination", name: str, power: "str | HostError | None", columns: int | None
) -> Iterator[str]:
    """Yield the diagnosis of an unreachable host. `power` is the answer of its BMC, if it has one."""
    target, message = f"{found.topology.source} {name}", found.unreachable[name].message
    if power == "off":
        yield f"  {name} is off, according to its BMC"
        fix = f"`meshctl power {target} on`"
    elif power == "on":
        yield from hanging(f"  {name} is on, but unreachable: ", message, columns)
        fix = f"Check its console and its management network. If it hangs: `meshctl power {target} cycle --force`"
    else:
        yield from hanging(f"  {name} is down: ", message, columns)
        if power:
            yield from hanging("    power: ", power if isinstance(power, str) else f"unknown; {power.message}", columns)
        fix = "Switch the host on, or check its management network. If it is permanently lost: "
        fix += f"`meshctl replace {target}`"
    yield from hanging("    fix: ", fix, columns)


def lines(
    found: "Examination",
    expected: "Prognosis",
    *,
    style: Style,
    columns: int | None,
    power: "PowerStates | None" = None,
) -> Iterator[str]:
    """Yield the lines of the text report: the faults, the failure margin, and the notes."""
    from meshctl.condition.prognosis import merge_advisories

    headline = style(found.headline, COLOURS[found.state])
    yield from hanging(f"{headline}: " if found.effect else headline, found.effect, columns)
    yield from _election_lines(found, columns)
    for name in found.down:
        yield from _unreachable_lines(found, name, (power or {}).get(name), columns)
    for finding in found.findings:
        yield from _finding_lines(finding, style(finding.issue, "red"), columns)
    yield from _problem_lines(found, style, columns)
    yield ""
    yield from _margin_lines(found, expected, style, columns)
    for note in merge_advisories(found.advisories):
        yield from _finding_lines(note, style(f"note: {note.issue}", "yellow"), columns)


def _election_lines(found: "Examination", columns: int | None) -> Iterator[str]:
    from meshctl.contract.condition import ELECTION
    from meshctl.contract.layers import title_of

    for title in dict.fromkeys(title_of(role) for role, one in found.conditions.items() if one.detail == ELECTION):
        yield from hanging(f"  {title}: ", f"{ELECTION}, which usually takes seconds. Run this command again.", columns)


def _finding_lines(finding: "Finding", title: str, columns: int | None) -> Iterator[str]:
    yield ""
    yield f"{title} on {finding.host}"
    yield from hanging("  seen:     ", finding.evidence, columns)
    if finding.command:
        yield f"  shown by: {one_line(finding.command)}"
    yield from hanging("  fix:      ", finding.fix, columns)


def _margin_lines(found: "Examination", expected: "Prognosis", style: Style, columns: int | None) -> Iterator[str]:
    """Yield the losses that the cluster survives, and why it needs each of the other hosts and cables."""
    yield from hanging("", f"The cluster {expected.predicate}.", columns)
    if not expected.is_known:
        return
    for name, reasons in expected.nodes.items():
        if reasons:
            yield from _needed_lines(found, name, reasons, style, columns)
        elif carried := _hosted_items(found, name):
            yield from hanging(f"  {name} carries ", ", ".join(carried), columns)
    switched = {str(cable) for cable in found.topology.cables if cable.shared}
    direct = {name: reasons for name, reasons in expected.cables.items() if name not in switched}
    needed = {f"the cable {name}": reasons for name, reasons in direct.items() if reasons}
    spare = []
    if len(needed) < len(direct):
        spare.append("any other cable" if needed else "any one cable")
    if switched and (reasons := _switch_reasons(found)):
        needed["the switch"] = reasons
    elif switched:
        spare.append("the switch")
    for name, reasons in needed.items():
        yield from _needed_lines(found, name, reasons, style, columns)
    if spare:
        yield f"It survives the loss of {', or of '.join(spare)}."


def _needed_lines(
    found: "Examination", name: str, reasons: "Sequence[Reason]", style: Style, columns: int | None
) -> Iterator[str]:
    from meshctl.contract.layers import title_of

    yield f"  {style(f'{name} is needed', 'red')}:"
    subjects = (title_of(one.about) if one.about in found.facts.unknown else one.about for one in reasons)
    for line in dict.fromkeys(f"{subject}: {one.text}" for subject, one in zip(subjects, reasons, strict=True)):
        yield from hanging("    ", line, columns)


def _switch_reasons(found: "Examination") -> list["Reason"]:
    """Return the reasons why the shared switch must not fail."""
    from meshctl.condition.margin import Reason
    from meshctl.topology.connectivity import switch_failure

    effect = switch_failure(found.topology, down=found.down.keys(), dead=found.facts.dead_cables)
    return [Reason("the mesh", f"{effect}; direct cables would prevent that")] if effect else []


def _problem_lines(found: "Examination", style: Style, columns: int | None) -> Iterator[str]:
    """Yield the text for the failed health checks. Root causes are shown in full, and follow-on failures briefly."""
    from meshctl.cli.view.summary import EFFECTS
    from meshctl.condition.prognosis import problems_by_cause
    from meshctl.contract.layers import title_of

    causes, effects = problems_by_cause(found)
    for role, problem in causes:
        yield ""
        where = f" on {problem.host}: "
        yield from hanging(style(title_of(role), "yellow") + where, problem.what, columns)
        for label in ("expected", "seen", "command", "advice"):
            for number, line in enumerate(getattr(problem, label).strip().splitlines()):
                yield from wrap_lines([field_line(label, line, continued=number > 0)], columns).splitlines()
    if effects:
        yield ""
        yield from hanging("", EFFECTS, columns)
        for role, problem in effects:
            yield from hanging(f"  {title_of(role)} on {problem.host}: ", problem.what, columns)


def as_json(found: "Examination", expected: "Prognosis", power: "PowerStates | None" = None) -> dict[str, Any]:
    """Return the JSON output of `doctor`, without the `schema` key."""
    from meshctl.condition.prognosis import problems

    states = {name: {"power": one if isinstance(one, str) else "unknown"} for name, one in (power or {}).items()}
    switched = any(cable.shared for cable in found.topology.cables)
    return {
        "cluster": found.topology.cluster,
        "state": json_state(found.state),
        "verdict": found.state,
        "effect": found.effect,
        "margin": {
            "hosts": expected.hosts,
            "nodes": {
                name: {**_margin_json(reasons), "carries": _hosted_items(found, name)}
                for name, reasons in expected.nodes.items()
            },
            "cables": {name: _margin_json(reasons) for name, reasons in expected.cables.items()},
            **({"switch": _margin_json(_switch_reasons(found))} if switched else {}),
        },
        "unreachable": [
            {"host": name, "what": error.message, **states.get(name, {})} for name, error in found.unreachable.items()
        ],
        "issues": [_issue(finding) for finding in found.findings],
        "notes": [_issue(finding) for finding in found.advisories],
        "diseases": [  # This repeats `issues` with the keys of earlier versions.
            {"disease": f.issue, "host": f.host, "evidence": f.evidence, "command": f.command, "cure": f.fix}
            for f in found.findings
        ],
        "problems": [
            {"layer": role, **{key: asdict(problem)[key] for key in _PROBLEM}} for role, problem in problems(found)
        ],
    }


_PROBLEM = ("host", "what", "expected", "seen", "command", "advice")


def _issue(finding: "Finding") -> dict[str, str]:
    return {key: getattr(finding, key) for key in ("issue", "host", "evidence", "command", "fix")}


def _margin_json(reasons: "Sequence[Reason]") -> dict[str, Any]:
    return {"may_fail": not reasons, "reasons": [{"about": one.about, "text": one.text} for one in reasons]}


def _hosted_items(found: "Examination", name: str) -> list[str]:
    return [what for condition in found.conditions.values() for what in condition.carries.get(name, ())]
