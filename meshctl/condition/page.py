"""The HTML status page, which shows the verdict, advice, usage, instances, layers and the timeline.

The page is one document with its style sheet and scripts. If the hosts serve it, it also loads graphs from them.
"""

import base64
import hashlib
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache

from jinja2 import Environment

from meshctl.agent.sizes import format_size
from meshctl.condition import graphs, usage
from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import Prognosis, merge_advisories, problems_by_cause, prognosis
from meshctl.condition.rows import status_rows
from meshctl.condition.timeline.model import Timeline
from meshctl.contract.activity import RECENT, Event, Traffic
from meshctl.contract.condition import State, worst
from meshctl.contract.layers import title_of
from meshctl.services.pages import environment, picture
from meshctl.topology import Topology
from meshctl.topology.duties import page_servers

VERDICTS = {State.HEALTHY: "pass", State.DEGRADED: "warn", State.BROKEN: "fail", State.UNKNOWN: "warn"}

BUSY = 0.8
"""The link utilisation at or above which a cable is drawn in the warning colour."""


@dataclass(frozen=True, slots=True)
class Served:
    """What the page has in addition if the hosts serve it."""

    examiner: str
    majority: bool
    """Whether the examiner reached a majority of the voters."""
    marks: Sequence[graphs.Mark] = ()


def page(
    found: Examination,
    now: datetime,
    timeline: Timeline | None = None,
    margin: Prognosis | None = None,
    served: Served | None = None,
) -> str:
    """Render the status page, which refreshes itself and warns when its data is stale.

    `margin` is needed for an examination that was read from a file, from which it cannot be calculated.
    """
    hosts = {node.name: _state(found, node.name) for node in found.topology.nodes}
    style = _joined("page.css", "status.css")
    script = _joined("status.js", "instances.js", *(["graphs.js"] if served else []))
    return _templates().get_template("page.html.j2").render(
        found=found,
        now=now,
        served=served,
        servers=_server_addresses(found.topology) if served else {},
        style=style,
        script=script,
        policy=_policy(style, script, is_served=served is not None),
        verdicts=VERDICTS,
        prognosis=margin or prognosis(found),
        problems=problems_by_cause(found)[0],
        notes=merge_advisories(found.advisories),
        picture=picture(found.topology, dict(cables(found)), {name: VERDICTS[state] for name, state in hosts.items()}),
        hosts=hosts,
        usage=usage.Overview(found),
        rows=status_rows(found, issues_are="above"),
        graphs=graphs.GRAPHS,
        timeline=timeline,
        events=events(found, now),
    )  # fmt: skip


def _server_addresses(topology: Topology) -> dict[str, str]:
    if not (settings := topology.monitoring and topology.monitoring.page):
        return {}
    hosts = {node.name: node.management for node in page_servers(topology)}
    return {name: f"https://{f'[{host}]' if ':' in host else host}:{settings.port}/" for name, host in hosts.items()}


@cache  # The examiner compiles the templates only once.
def _templates() -> Environment:
    templates = environment(__package__)
    templates.filters |= {"size": format_size, "percent": usage.percent, "title_of": title_of}
    return templates


@cache
def _joined(*names: str) -> str:
    """Return the content of style sheets or scripts, which have no variables."""
    return "\n".join(_templates().get_template(name).render() for name in names)


def _policy(style: str, script: str, *, is_served: bool) -> str:
    """Return the Content-Security-Policy. It allows the page's own style sheet and script, and nothing from outside."""
    style_hash, script_hash = (
        base64.b64encode(hashlib.sha256(one.encode()).digest()).decode() for one in (style, script)
    )
    policy = f"default-src 'none'; img-src data:; style-src 'sha256-{style_hash}'; script-src 'sha256-{script_hash}'"
    return f"{policy} 'self'; connect-src 'self'" if is_served else policy


def _state(found: Examination, host: str) -> State:
    if host in found.down:
        return State.BROKEN
    parts = (report.nodes[host].state for report in found.conditions.values() if host in report.nodes)
    return worst(*parts, *(State.DEGRADED for finding in found.findings if finding.host == host))


def cables(found: Examination) -> Iterator[tuple[int, tuple[str, str]]]:
    """Yield each cable's index with its status and a label that shows the traffic in the busier direction."""
    sent = {(one.host, one.nic): one for one in found.activity if isinstance(one, Traffic)}
    down = found.facts.dead_cables
    ends: dict[int, list[Traffic]] = {index: [] for index in range(len(found.topology.cables))}
    for node in found.topology.nodes:
        for port in (port for port in node.ports if (node.name, port.nic) in sent):
            ends[port.cable].append(sent[node.name, port.nic])
    for index, known in ends.items():
        yield index, ("fail", "down") if index in down else _load(max(known, key=lambda one: one.rate, default=None))


def _load(end: Traffic | None) -> tuple[str, str]:
    if end is None:
        return "unmeasured", "unknown"
    unit, size = next((one for one in (("G", 1e9), ("M", 1e6)) if end.rate >= one[1]), ("k", 1e3))
    rate = f"{end.rate / size:.1f} {unit}bit/s"
    if not end.speed:
        return "pass", rate
    return "warn" if end.rate >= BUSY * end.speed else "pass", f"{rate} · {end.rate / end.speed:.0%}"


def events(found: Examination, now: datetime) -> list[tuple[Event, int]]:
    """Return the recent events that roles report, newest first. A repeated event appears once, with its count."""
    recent = [one for one in found.activity if isinstance(one, Event) and now - one.at < RECENT]
    times = Counter((one.host, one.text) for one in recent)
    last = {(one.host, one.text): one for one in sorted(recent, key=lambda one: one.at)}
    return sorted(((one, times[alike]) for alike, one in last.items()), key=lambda pair: pair[0].at, reverse=True)
