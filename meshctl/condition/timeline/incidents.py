"""Turn linked events into incidents, each of which has one first cause."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from .events import KINDS, Event
from .model import Entry, Incident

_REPEATED = 600
"""The number of seconds within which the same fault counts as a repetition, and not as a new incident."""
_MOST_EVIDENCE = 6
_ROUTINE = frozenset(
    {"daemon-stopped", "routing-stopped", "cable-cut", "cable-silent", "nic-down", "recovery", "detail"}
)
_RUN_STEPS = _ROUTINE | {"osd-down", "monitor-down", "bgp-down", "ceph-flag", "ceph-warning", "booted"}
_INSTANCE_MOVES = frozenset({"instance-stopped", "instance-changed", "instance-started"})
_AFTER_RUN = 60
"""The number of seconds after the end of a run within which Ceph clears the warnings that the run caused."""
_HOST_OUTAGES = frozenset({"host-shutdown", "host-crash", "host-lost", "host-isolated", "mesh-down"})


def group_incidents(events: Sequence[Event], locations: Mapping[str, str]) -> Iterator[Incident]:
    """Yield the incidents, oldest first. `locations` has the current host of each instance."""
    effects: dict[Event, list[Event]] = defaultdict(list)
    for event in events:
        if event.cause and not _is_routine(event):
            effects[event.first_cause].append(event)
    moves = [one for one in events if one.state.startswith("instance:") or one.kind in {"instance-healed", "fenced"}]
    for causes in _repetitions([one for one in events if not one.cause and KINDS[one.kind].category != "detail"]):
        consequences = [one for cause in causes for one in effects[cause]]
        outages = (one for one in (*causes, *consequences) if one.kind in _HOST_OUTAGES)
        yield _incident(causes, consequences, {name for one in outages for name in _residents(one, moves, locations)})


def _is_routine(event: Event) -> bool:
    """Return whether an event is a step of every orderly shutdown, and was over soon after the next boot."""
    if not event.cause or event.kind not in _ROUTINE:
        return False
    if event.cause.kind == "host-shutdown":
        return event.kind != "detail" and event.end <= event.cause.end + KINDS[event.cause.kind].lag
    return _is_routine(event.cause)


def _is_expected(event: Event, run: Event) -> bool:
    """Return whether an event is a normal step of a successful run, and was over when the run ended."""
    if event.cause and event.cause.kind == "host-shutdown" and _ends_a_unit(event):
        return event.at < event.cause.end
    if event.kind == "ceph-flag" and "power-run" in run.affects:
        return True  # The cluster log does not always record that the flags were cleared.
    kinds = _RUN_STEPS | _INSTANCE_MOVES if "power-run" in run.affects else _RUN_STEPS
    if _ran(run, "bootstrap"):
        kinds |= {"instance-created", "instance-started"}
    # The effects of a shutdown last until the hosts are switched on.
    outlasts = math.isinf(event.end) if _ran(run, "shutdown") else event.end > run.end + _AFTER_RUN
    if event.kind not in kinds or event.doubt or outlasts or not event.cause:
        return False
    return event.cause.kind in {"run", "host-shutdown"} or _is_expected(event.cause, run)


def _ends_a_unit(event: Event) -> bool:
    """Return whether every shutdown can have this event: rbdmap.service fails to stop, and meshctl kills Incus."""
    return event.kind == "unit-failed" or (event.kind == "daemon-killed" and event.text.startswith("Incus "))


def _ran(event: Event, command: str) -> bool:
    return event.text.endswith(f"`meshctl {command}`")


def _repetitions(causes: Sequence[Event]) -> list[list[Event]]:
    groups: list[list[Event]] = []
    latest: dict[str, list[Event]] = {}
    for cause in causes:
        group = latest.get(cause.text)
        if not (group and KINDS[cause.kind].category == "fault" and cause.at - group[-1].at < _REPEATED):
            group = latest[cause.text] = []
            groups.append(group)
        group.append(cause)
    return groups


def _residents(outage: Event, moves: Sequence[Event], locations: Mapping[str, str]) -> list[str]:
    """Return the instances that were on the hosts of an outage, judging by their last event before it or their next."""
    hosts = dict(locations)
    for event in (*reversed(moves), *(one for one in moves if one.at < outage.at)):
        hosts |= {name: host for name in event.instances for host in event.hosts}
    return [name for name, host in hosts.items() if host in outage.hosts]


def _incident(causes: Sequence[Event], consequences: Sequence[Event], residents: set[str]) -> Incident:
    kind, events = KINDS[causes[0].kind], (*causes, *consequences)
    by_text: dict[str, list[Event]] = defaultdict(list)
    for event in consequences:
        by_text[_text(event)].append(event)
    # A shutdown cannot record its result, but it switches off the hosts only after all other steps have succeeded.
    success = "host-shutdown" if _ran(causes[0], "shutdown") else "run-succeeded"
    succeeded = any(one.kind == success for one in consequences)
    expected = {one for one in consequences if succeeded and _is_expected(one, causes[0])}
    return Incident(
        kind=causes[0].kind,
        category="fault" if kind.category == "fault" or any(one.kind == "run-failed" for one in events) else "action",
        cause=_entry(causes),
        consequences=tuple(_entry(same, expected=expected.issuperset(same)) for same in by_text.values()),
        doubts=tuple(dict.fromkeys(filter(None, (kind.doubt, *(one.doubt for one in events))))),
        hosts=causes[0].hosts,
        instances=tuple(sorted(residents.union(*(one.instances for one in events)))),
        blocks_storage=any(one.kind in {"ceph-full", "ceph-blocked"} for one in events),
    )


def _text(event: Event) -> str:
    if event.kind == "instance-healed" and event.cause:
        return f"{event.text} after {event.at - event.first_cause.at:.0f} s"
    if event.kind == "instance-created" and _ran(event.first_cause, "restore-backup"):
        return f"Instance {event.instances[0]} was restored from a backup"
    return event.text.rstrip(".")


def _entry(events: Sequence[Event], *, expected: bool = False) -> Entry:
    first, last = (datetime.fromtimestamp(one.at, UTC) for one in (events[0], events[-1]))
    evidence = tuple(events[0].evidence[:_MOST_EVIDENCE])
    return Entry(
        at=first,
        text=_text(events[0]),
        count=len(events),
        last_at=last,
        evidence=evidence,
        instances=events[0].instances,
        expected=expected,
    )
