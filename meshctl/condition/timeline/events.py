"""Events, and the order in which their kinds can cause each other."""

import math
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Literal


@dataclass(frozen=True, slots=True)
class Kind:
    """The properties that all events of a kind share. A `detail` is shown only as a consequence."""

    category: Literal["fault", "action", "detail"]
    lead: float = 3
    """The number of seconds by which a consequence may be logged before its cause."""
    lag: float = 30
    """The number of seconds for which consequences can still appear after the cause has ended."""
    doubt: str = ""
    """The sentence to show if nothing else explains such an event."""


_UNEXPLAINED = "The logs do not show what caused this."

KINDS = {
    "run": Kind("action", lead=1, lag=2),
    "power-event": Kind("fault", lag=300),
    "host-shutdown": Kind("action", lag=180, doubt="No run of meshctl is recorded for this shutdown."),
    "host-crash": Kind("fault", lag=180, doubt="A power loss, a reset and a kernel crash look the same in the logs."),
    "memory-short": Kind("fault", lag=10),
    "out-of-memory": Kind("fault", lag=10),
    "disk-error": Kind("fault", lag=60),
    "part-failed": Kind("fault", lead=40, lag=60),
    "routing-failed": Kind("fault"),
    "routing-stopped": Kind("action"),
    "host-lost": Kind("fault", lead=10, lag=180),
    "mesh-down": Kind("fault", lead=10, lag=180),
    "host-isolated": Kind("fault", lead=10, lag=180),
    "cable-cut": Kind("fault"),
    "cable-silent": Kind("fault", doubt="The cause can be the cable, a NIC, a packet filter or an overloaded host."),
    "fenced": Kind("fault", doubt=_UNEXPLAINED),
    "daemon-killed": Kind("fault", doubt="The logs do not show who sent the signal."),
    "daemon-failed": Kind("fault"),
    "daemon-stopped": Kind("action"),
    "nic-down": Kind("fault"),
    "bgp-down": Kind("fault"),
    "unit-failed": Kind("fault"),
    "osd-down": Kind("fault", doubt=_UNEXPLAINED),
    "monitor-down": Kind("fault", lead=15, doubt=_UNEXPLAINED),
    "ceph-full": Kind("fault", lead=60),
    "ceph-nearly-full": Kind("fault"),
    "ceph-flag": Kind("action"),
    "ceph-blocked": Kind("fault", doubt=_UNEXPLAINED),
    "ceph-warning": Kind("fault", doubt=_UNEXPLAINED),
    "observed-effect": Kind("fault"),
    "clock-stepped": Kind("action"),
    "instance-crashed": Kind("fault"),
    "instance-failed": Kind("fault"),
    "instance-exited": Kind("action", doubt="The logs do not show whether it was shut down from inside or crashed."),
    "instance-stopped": Kind("action"),
    "instance-created": Kind("action"),
    "instance-deleted": Kind("action"),
    "instance-changed": Kind("action"),
    "instance-started": Kind("action"),
    "instance-healed": Kind("action"),
    "run-succeeded": Kind("detail"),
    "run-failed": Kind("fault"),
    "booted": Kind("action"),
    "recovery": Kind("detail"),
    "detail": Kind("detail"),
}
"""An event can cause only events of a later kind, which rules out cycles."""

RECOVERIES = frozenset({"recovery", "booted", "instance-started"})
_STOPS = frozenset({"daemon-stopped", "routing-stopped"})

_SAME_REPORT = 60
"""The number of seconds within which two reports of the same state describe one event."""


@dataclass(eq=False, slots=True)
class Event:
    """Something that happened, at a time by this machine's clock.

    An event can explain another if one of its `affects` is among the other's `depends`. These are topics such as
    `osd.1` or `host:node2`. A topic that starts with `*` concerns the whole cluster, and is weaker evidence.
    """

    at: float
    kind: str
    text: str
    hosts: tuple[str, ...] = ()
    state: str = ""
    """The name of the lasting condition that this event begins or, if it is a recovery, ends."""
    depends: tuple[str, ...] = ()
    affects: tuple[str, ...] = ()
    instances: tuple[str, ...] = ()
    evidence: list[str] = field(default_factory=list)
    doubt: str = ""
    until: float | None = None
    """The end of the condition. It is infinite if the condition persists, and None for a momentary event."""
    cause: "Event | None" = None
    deliberate: bool = False
    """Whether a run that was active at this time is known to cause such events on purpose."""

    @property
    def end(self) -> float:
        """The time at which the event was over."""
        return self.at if self.until is None else self.until

    @property
    def first_cause(self) -> "Event":
        """The event at the start of this event's chain of causes."""
        return self.cause.first_cause if self.cause else self


def host_topics(*hosts: str) -> tuple[str, ...]:
    """Return the topics that an outage of these hosts affects."""
    return (*(f"{topic}:{host}" for host in hosts for topic in ("host", "links")), "*ceph", "*ovn")


def pair_recoveries(events: Iterable[Event]) -> list[Event]:
    """Sort the events, link each recovery to the event that it ends, and merge repeated reports.

    A daemon that starts soon after it was stopped counts as restarted.
    """
    begun: dict[str, Event] = {}
    kept = []
    for event in sorted(events, key=lambda one: one.at):
        earlier = begun.get(event.state)
        if earlier and earlier.kind == event.kind and event.at - earlier.at < _SAME_REPORT:
            earlier.evidence += event.evidence
            continue
        if earlier:
            begun.pop(event.state).until = event.at
            if earlier.kind in _STOPS and event.kind == "recovery" and event.at - earlier.at < _SAME_REPORT:
                earlier.text = f"{earlier.text.removesuffix('stopped')}restarted"
                earlier.evidence += event.evidence
                continue
        if event.kind in RECOVERIES:
            event.cause = event.cause or earlier
        elif event.state and event.kind != "instance-deleted":  # A later instance of that name is a different one.
            begun[event.state], event.until = event, math.inf
        kept.append(event)
    return kept
