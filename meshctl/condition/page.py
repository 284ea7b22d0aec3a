"""The HTML status page, which shows advice, cable load, hosts, instances, layers and the timeline."""

from collections import Counter
from collections.abc import Iterator
from datetime import datetime

from meshctl.condition.gather import UNKNOWN, Examination
from meshctl.condition.prognosis import Prognosis, problems_by_cause, prognosis
from meshctl.condition.timeline.model import Timeline
from meshctl.contract.activity import RECENT, Event, Instance, Traffic
from meshctl.contract.condition import State, worst
from meshctl.services.pages import environment, picture

VERDICTS = {State.HEALTHY: "pass", State.DEGRADED: "warn", State.BROKEN: "fail", UNKNOWN: "warn"}

BUSY = 0.8
"""The link utilisation at or above which a cable is drawn in the warning colour."""


def page(found: Examination, now: datetime, timeline: Timeline | None = None, margin: Prognosis | None = None) -> str:
    """Render the status page. The page reloads every 30 seconds and warns when its data is stale.

    `margin` is needed for an examination that was read from a file, from which it cannot be calculated.
    """
    hosts = {node.name: _state(found, node.name) for node in found.topology.nodes}
    instances = sorted((one for one in found.activity if isinstance(one, Instance)), key=lambda i: (i.project, i.name))
    return environment(__package__).get_template("page.html.j2").render(
        found=found,
        now=now,
        verdicts=VERDICTS,
        prognosis=margin or prognosis(found),
        # A host that is down causes problems in every layer, so these are not listed.
        problems=[] if found.unreachable else problems_by_cause(found)[0],
        picture=picture(found.topology, dict(cables(found)), {name: VERDICTS[state] for name, state in hosts.items()}),
        hosts=hosts,
        instances=instances,
        timeline=timeline,
        events=events(found, now),
    )  # fmt: skip


def _state(found: Examination, host: str) -> State:
    if host in found.unreachable:
        return State.BROKEN
    parts = (layer.nodes[host].state for layer in found.conditions.values() if host in layer.nodes)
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
