"""Link each event to its cause. Closeness in time is not enough: the cause must affect what the event depends on."""

import math
from collections import defaultdict, deque
from collections.abc import Sequence

from .events import KINDS, Event

_SPREAD = 180
"""The number of seconds after the start of a fault within which its cluster-wide effects appear."""
_SETTLING = 5
"""The number of seconds after the end of a fault from which the kinds in `_NEW_FAULTS` are independent of it."""
_BOOTING = 60
"""The number of seconds after a boot within which drivers report NICs that have no carrier yet."""
_NEW_FAULTS = frozenset(
    {"host-lost", "host-isolated", "mesh-down", "cable-cut", "cable-silent", "daemon-killed", "instance-stopped"}
)
_RANKS = {kind: rank for rank, kind in enumerate(KINDS)}
_BY_TIME_ONLY = {
    ("run", "cable-cut"): "A cable failed during the run. The logs do not show whether the run caused that.",
    ("run", "cable-silent"): "A cable failed during the run. The logs do not show whether the run caused that.",
    ("disk-error", "daemon-failed"): "The logs do not show whether the OSD uses this disk.",
    ("disk-error", "osd-down"): "The logs do not show whether the OSD uses this disk.",
}


def link_causes(events: Sequence[Event]) -> None:
    """Set the `cause` of each event that another explains. The events must be sorted by time."""
    waiting = deque(sorted((one for one in events if one.affects), key=_earliest_effect))
    active: dict[str, list[Event]] = defaultdict(list)
    alternatives = []
    for event in (one for one in events if one.depends and not one.cause):
        while waiting and _earliest_effect(waiting[0]) <= event.at:
            for topic in waiting[0].affects:
                active[topic].append(waiting[0])
            waiting.popleft()
        for topic in event.depends:
            active[topic] = [one for one in active[topic] if event.at <= one.end + KINDS[one.kind].lag]
        if best := _best_causes(event, [(topic, one) for topic in event.depends for one in active[topic]]):
            event.cause = max(best, key=lambda one: (one.at, _RANKS[one.kind]))
            if not event.deliberate:
                event.doubt = event.doubt or _BY_TIME_ONLY.get((event.cause.kind, event.kind), "")
            alternatives.append((event, best))
    for event, best in alternatives:
        other = next((one.first_cause for one in best if one.first_cause.text != event.first_cause.text), None)
        if other and KINDS[event.kind].category == "fault":
            event.doubt = event.doubt or f"Some consequences may belong to another incident: {other.text}."


def _earliest_effect(event: Event) -> float:
    return event.at - KINDS[event.kind].lead


def _best_causes(event: Event, candidates: Sequence[tuple[str, Event]]) -> list[Event]:
    """Return the most plausible causes.

    A fault is more plausible than a run, unless it ended before the run began. A current fault is more plausible than a
    past one.
    """
    possible = [cause for topic, cause in candidates if _can_explain(cause, event, topic)]
    run_began = max((one.at for one in possible if one.kind == "run" and one.at <= event.at), default=-math.inf)
    by_strength: dict[tuple[bool, bool], list[Event]] = defaultdict(list)
    for cause in possible:
        if cause.end >= run_began:
            by_strength[cause.kind != "run", event.at <= cause.end].append(cause)
    return by_strength[max(by_strength)] if by_strength else []


def _can_explain(cause: Event, event: Event, topic: str) -> bool:
    if _RANKS[cause.kind] >= _RANKS[event.kind]:
        return False
    if event.at <= cause.end:
        return not topic.startswith("*") or event.at <= cause.at + _SPREAD
    # A host that has returned still starts daemons and instances, but a cable or daemon that fails then is a new fault.
    settling = _BOOTING if cause.state.startswith("power:") and topic.startswith("links:") else _SETTLING
    return cause.until is None or event.kind not in _NEW_FAULTS or event.at <= cause.end + settling
