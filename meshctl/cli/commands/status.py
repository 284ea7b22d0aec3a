# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`status`: all layers on one screen."""

import sys
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.examining import COLOURS, examination, hanging, timeout_option, width
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.files import rewrite
from meshctl.cli.options import Options, Seconds, topology_argument
from meshctl.cli.view.entrance import LABEL, elsewhere
from meshctl.cli.view.output import Style, coloured, emit_json

if TYPE_CHECKING:
    from meshctl.condition.gather import Examination
    from meshctl.topology import Topology

_CLEAR = "\x1b[H\x1b[2J"


@click.command(short_help="Show all layers on one screen within seconds, even when hosts are down.")
@topology_argument
@click.option("--watch", is_flag=True, help="Refresh until Ctrl-C.")
@click.option(
    "--every",
    type=Seconds(0.5),
    default=2.0,
    show_default=True,
    metavar="SECONDS",
    help="Pause between refreshes.",
)
@click.option(
    "--html",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Also write a page: cables with their load, instances by host, what to do, the last day's events.",
)
@timeout_option
@click.pass_obj
def status(options: Options, topology: Path, *, watch: bool, every: float, html: Path | None, timeout: float) -> int:
    """Show cables, adjacencies, quorums, leaders, data, instances, versions, certificates, due reboots, the lock.

    Exits with 0 when the cluster is healthy, with 4 when it is degraded (it serves, but not as it should) or broken.
    Changes nothing, takes no lock, and never waits longer than --timeout.
    """
    from meshctl.topology import load

    loaded = load(topology)
    code = _look(loaded, options, timeout, html, clear=watch)
    try:
        while watch:
            time.sleep(every)
            code = _look(loaded, options, timeout, html, clear=True)
    except KeyboardInterrupt:
        return code
    return code


def _look(topology: "Topology", options: Options, timeout: float, html: Path | None, *, clear: bool) -> int:
    import asyncio

    found = asyncio.run(examination(topology, options, timeout, activity=html is not None))
    if html:
        from meshctl.condition.page import page

        rewrite(html, page(found, datetime.now().astimezone()), "--html")
    if options.json:
        emit_json("status", as_json(found))
    else:
        doctor = options.line("doctor", topology)
        text = "\n".join(lines(found, style=coloured(sys.stdout), columns=width(), doctor=doctor))
        if how := elsewhere(options, topology, found.entrance):
            text = "\n".join([text, *hanging(f"  {LABEL}", how, width())])
        click.echo((_CLEAR if clear and sys.stdout.isatty() else "") + text, color=True)
    return 0 if found.state == "healthy" else UNHEALTHY


def lines(found: "Examination", *, style: Style, columns: int | None, doctor: str) -> Iterator[str]:
    """The screen."""
    nodes, away = found.topology.nodes, found.unreachable
    yield style(found.headline, COLOURS[found.verdict()]) + f"  {len(nodes) - len(away)} of {len(nodes)} hosts answer"
    wide = max(map(len, found.conditions), default=0)
    for layer, condition in found.conditions.items():
        verdict = found.verdict(layer)
        label = f"  {layer.ljust(wide)}  {verdict.ljust(8)}  "
        shown = f"  {layer.ljust(wide)}  {style(verdict.ljust(8), COLOURS[verdict])}  "
        unseen = ", ".join(name for name in away if name in condition.nodes)
        yield from hanging(shown, condition.detail + (unseen and f" ({unseen} not seen)"), columns, visible=len(label))
    wide = max(len(node.name) for node in nodes)
    for node in nodes:
        yield from hanging(f"  {node.name.ljust(wide)}  ", _host(found, node.name), columns)
    yield from _remarks(found, columns, doctor)


def _host(found: "Examination", name: str) -> str:
    from meshctl.contract.condition import TOO_SLOW

    if name in found.unreachable:
        return f"unreachable: {found.unreachable[name].message}"
    parts = {layer: one.nodes[name] for layer, one in found.conditions.items() if name in one.nodes}
    silent = [layer for layer, part in parts.items() if part.detail == TOO_SLOW]
    said = [part.detail for part in parts.values() if part.detail not in {"", TOO_SLOW}]
    return " · ".join([*dict.fromkeys(said), *([f"{TOO_SLOW}: {', '.join(silent)}"] if silent else [])])


def _remarks(found: "Examination", columns: int | None, doctor: str) -> Iterator[str]:
    from meshctl.contract.condition import TOO_SLOW

    for holder in dict.fromkeys(lock.holder for lock in found.locks.values()):
        hosts = ", ".join(name for name, lock in found.locks.items() if lock.holder == holder)
        yield from hanging("  lock: ", f"{holder} ({hosts})", columns)
    for finding in found.underway:
        yield from hanging("  under way: ", f"{finding.host}: {finding.evidence}", columns)
    for finding in found.findings:
        remedy = f". {finding.remedy}" if finding.remedy else ""
        yield from hanging(f"  {finding.issue}: ", f"{finding.host}: {finding.evidence}{remedy}", columns)
    yield from _notes(found, columns)
    parts = (part for one in found.conditions.values() for part in one.nodes.values())
    if found.timed_out or any(part.detail == TOO_SLOW for part in parts):
        yield from hanging("  ", "Hosts or daemons are slow or hang: --timeout 30 waits longer for them.", columns)
    if found.state != "healthy":
        yield from hanging("  What to do: ", doctor, columns)


def _notes(found: "Examination", columns: int | None) -> Iterator[str]:
    """One line for each kind of note, so that the screen stays short; `doctor` lists them all."""
    for issue in dict.fromkeys(one.issue for one in found.advisories):
        first, *others = (one for one in found.advisories if one.issue == issue)
        hosts = ", ".join(one.host for one in (first, *others) if one.evidence == first.evidence)
        more = sum(one.evidence != first.evidence for one in others)
        text = f"{hosts}: {first.evidence}" + (f" (and {more} more)" if more else "")
        yield from hanging("  note: ", f"{issue}: {text}", columns)


def as_json(found: "Examination") -> dict[str, Any]:
    """All keys but `schema`."""
    return {
        "cluster": found.topology.cluster,
        "state": found.state,
        "seconds": round(found.seconds, 3),
        "layers": {name: {"state": one.state, "detail": one.detail} for name, one in found.conditions.items()},
        "timed_out": list(found.timed_out),
        "nodes": {node.name: _node(found, node.name) for node in found.topology.nodes},
        "lock": [
            {"host": name, "holder": str(lock.holder), "run": lock.holder.run} for name, lock in found.locks.items()
        ],
        "under_way": [{"host": one.host, "what": one.evidence} for one in found.underway],
        "issues": [{"issue": one.issue, "host": one.host, "evidence": one.evidence} for one in found.findings],
        "notes": [{"issue": one.issue, "host": one.host, "evidence": one.evidence} for one in found.advisories],
        "access": found.entrance.as_json() if found.entrance else None,
        "diseases": [{"disease": one.issue, "host": one.host, "evidence": one.evidence} for one in found.findings],
    }


def _node(found: "Examination", name: str) -> dict[str, Any]:
    error = found.unreachable.get(name)
    parts = {layer: one.nodes[name] for layer, one in found.conditions.items() if name in one.nodes and not error}
    return {
        "reachable": error is None,
        "error": error.message if error else None,
        "layers": {layer: {"state": part.state, "detail": part.detail} for layer, part in parts.items()},
    }
