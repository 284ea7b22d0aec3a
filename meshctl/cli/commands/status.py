# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `status` command, which shows the health of the whole cluster on one screen."""

import sys
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.examining import COLOURS, examination, json_state, patience, timeline_of, timeout_option
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.files import rewrite
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, Seconds
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.entrance import LABEL, remote_access_hint
from meshctl.cli.view.output import Style, coloured, emit_json
from meshctl.cli.view.wrapping import hanging, terminal_width

if TYPE_CHECKING:
    from meshctl.condition.gather import Examination
    from meshctl.condition.timeline.model import Timeline
    from meshctl.contract.condition import Condition, Part
    from meshctl.topology import Topology

_TIMELINE_SECONDS = 30
_CLEAR = "\x1b[H\x1b[2J"


@click.command(short_help="Show the health of all layers and hosts.", epilog=examples("status", "status --watch"))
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
    help="Also write an HTML page with suggested fixes, usage, cable load, instances and the last day's timeline.",
)
@timeout_option
@click.pass_obj
def status(options: Options, topology: Path, *, watch: bool, every: float, html: Path | None, timeout: float) -> int:
    """Show the health of the cluster on one screen, even when hosts are down.

    The output covers cables, OSPF adjacencies, quorums, leaders, storage, instances, versions, certificates, pending
    reboots and the cluster lock.

    Exits with 0 if the cluster is healthy, and with 4 if it is degraded, broken or unknown. This
    command changes nothing and takes no lock. Each check may take --timeout seconds. Some checks wait for others, so
    all together can take twice that time. With --html, the command then reads the logs for the timeline, with a new
    timeout.
    """
    from meshctl.topology import load

    loaded = load(topology)
    timeout = patience(loaded, timeout)
    look = _page_writer(loaded, options, timeout, html) if html else partial(_examine, loaded, options, timeout)
    code = _show_status(look(), options, topology=loaded, clear=watch)
    try:
        while watch:
            time.sleep(every)
            code = _show_status(look(), options, topology=loaded, clear=True)
    except KeyboardInterrupt:
        return code
    return code


def _timelines(topology: "Topology", options: Options, timeout: float) -> "Iterator[Timeline]":
    """Yield the timeline for each refresh of the page. Reading a day of logs is too much work for every refresh."""
    import asyncio

    while True:
        timeline = asyncio.run(timeline_of(topology, options, timeout))
        expires = time.monotonic() + _TIMELINE_SECONDS
        while time.monotonic() < expires:
            yield timeline


def _examine(topology: "Topology", options: Options, timeout: float) -> "Examination":
    import asyncio

    return asyncio.run(examination(topology, options, timeout))


def _page_writer(topology: "Topology", options: Options, timeout: float, file: Path) -> "Callable[[], Examination]":
    """Return a function that examines the cluster, writes the page, and returns the examination."""
    import asyncio

    from meshctl.condition.addresses import AddressCache
    from meshctl.condition.page import page

    timelines, addresses = _timelines(topology, options, timeout), AddressCache()

    def examine_and_write() -> "Examination":
        found = asyncio.run(examination(topology, options, timeout, activity=True, advice=True, addresses=addresses))
        rewrite(file, page(found, datetime.now().astimezone(), next(timelines)), "--html")
        return found

    return examine_and_write


def _show_status(found: "Examination", options: Options, *, topology: "Topology", clear: bool) -> int:
    if options.json:
        emit_json("status", as_json(found))
    else:
        doctor = options.line("doctor", topology)
        text = "\n".join(lines(found, style=coloured(sys.stdout), columns=terminal_width(sys.stdout), doctor=doctor))
        if how := remote_access_hint(options, topology, found.entrance):
            text = "\n".join([text, *hanging(f"  {LABEL}", how, terminal_width(sys.stdout))])
        click.echo((_CLEAR if clear and sys.stdout.isatty() else "") + text, color=True)
    return 0 if found.state == "healthy" else UNHEALTHY


def lines(found: "Examination", *, style: Style, columns: int | None, doctor: str) -> Iterator[str]:
    """Yield the lines of the status screen."""
    from meshctl.condition.rows import status_rows

    nodes, away = found.topology.nodes, found.down
    yield style(found.headline, COLOURS[found.state]) + f"  {len(nodes) - len(away)} of {len(nodes)} hosts answer"
    if found.effect:
        yield from hanging("  effect: ", found.effect, columns)
    rows = status_rows(found)
    wide = max((len(row.title) for row in rows), default=0)
    for row in rows:
        label = f"  {row.title.ljust(wide)}  {style(row.verdict.ljust(8), COLOURS[row.verdict])}  "
        for detail in row.details or ("",):
            yield from hanging(label, detail, columns)
            label = " " * len(click.unstyle(label))
    wide = max(len(node.name) for node in nodes)
    for node in nodes:
        yield from hanging(f"  {node.name.ljust(wide)}  ", _host(found, node.name), columns)
    yield from _remarks(found, columns, doctor)


def _host(found: "Examination", name: str) -> str:
    from meshctl.contract.condition import TOO_SLOW
    from meshctl.contract.layers import title_of

    if name in found.down:
        return f"unreachable: {found.down[name].message}"
    parts = {role: condition.nodes[name] for role, condition in found.conditions.items() if name in condition.nodes}
    silent = dict.fromkeys(title_of(role) for role, part in parts.items() if part.detail == TOO_SLOW)
    details = [part.detail for part in parts.values() if part.detail not in {"", TOO_SLOW}]
    return " · ".join([*dict.fromkeys(details), *([f"{TOO_SLOW}: {', '.join(silent)}"] if silent else [])])


def _remarks(found: "Examination", columns: int | None, doctor: str) -> Iterator[str]:
    for holder in dict.fromkeys(lock.holder for lock in found.locks.values()):
        hosts = ", ".join(name for name, lock in found.locks.items() if lock.holder == holder)
        yield from hanging("  lock: ", f"{holder} ({hosts})", columns)
    for finding in found.underway:
        yield from hanging("  under way: ", f"{finding.host}: {finding.evidence}", columns)
    for finding in found.findings:
        remedy = f". {finding.remedy}" if finding.remedy else ""
        yield from hanging(f"  {finding.issue}: ", f"{finding.host}: {finding.evidence}{remedy}", columns)
    causes = ((one.host, one.cause) for condition in found.conditions.values() for one in condition.problems)
    for host, cause in dict.fromkeys(causes):
        if cause:
            yield from hanging("  cause: ", f"{host}: {cause}", columns)
    yield from _notes(found, columns)
    if found.state != "healthy":
        yield from hanging("  What to do: ", doctor, columns)


def _notes(found: "Examination", columns: int | None) -> Iterator[str]:
    """Yield one line for each type of advisory note, to keep the output short. `meshctl doctor` lists them all."""
    for issue in dict.fromkeys(note.issue for note in found.advisories):
        first, *others = (note for note in found.advisories if note.issue == issue)
        hosts = ", ".join(note.host for note in (first, *others) if note.evidence == first.evidence)
        more = sum(note.evidence != first.evidence for note in others)
        text = f"{hosts}: {first.evidence}" + (f" (and {more} more)" if more else "")
        yield from hanging("  note: ", f"{issue}: {text}", columns)


def as_json(found: "Examination") -> dict[str, Any]:
    """Return the JSON output of `status`, without the `schema` key."""
    return {
        "cluster": found.topology.cluster,
        "state": json_state(found.state),
        "verdict": found.state,
        "effect": found.effect,
        "seconds": round(found.seconds, 3),
        "layers": {name: _state_and_detail(one) for name, one in found.conditions.items()},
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
    parts = {role: one.nodes[name] for role, one in found.conditions.items() if name in one.nodes and not error}
    return {
        "reachable": error is None,
        "error": error.message if error else None,
        "layers": {role: _state_and_detail(part) for role, part in parts.items()},
    }


def _state_and_detail(health: "Condition | Part") -> dict[str, str]:
    return {"state": json_state(health.state), "detail": health.detail}
