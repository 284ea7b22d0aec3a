"""Follow the events of Incus, to notice migrations and stops, and to log the lifecycle of instances for `why`.

Incus announces lifecycle events to its listeners, but does not log them. Each member receives the events of the whole
cluster, so the record can be read while a host is down.
"""

import json
import logging
import math
import threading
from dataclasses import dataclass
from queue import SimpleQueue
from urllib.parse import parse_qs, unquote, urlsplit

from meshctl.agent.instances.moving import MIGRATING
from meshctl.agent.system import System

ACTIONS = frozenset(
    f"instance-{action}"
    for action in (
        "created",
        "started",
        "stopped",
        "shutdown",
        "restarted",
        "migrated",
        "restored",
        "renamed",
        "deleted",
    )
)
RECONNECT = 2

_MONITOR = (
    "incus",
    "monitor",
    "--force-local",
    "--all-projects",
    "--type=lifecycle",
    "--type=operation",
    "--format=json",
)
_STATE = ("systemctl", "is-active", "incus.service")

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Stop:
    """The announcement that an instance has stopped. `at` is the monotonic time of its arrival."""

    project: str
    name: str
    location: str
    requested: bool
    at: float


def lifecycle_fields(text: str) -> dict[str, str]:
    """Return the fields of an event of `incus monitor`. There are none if its action is not in `ACTIONS`.

    Only the fields named here are logged, because the context of an event can contain secrets. A renamed
    instance is logged under its old name.
    """
    event = json.loads(text)
    details = event["metadata"]
    if details.get("action") not in ACTIONS:
        return {}
    source, requestor = urlsplit(details["source"]), details.get("requestor") or {}
    return {
        "action": details["action"],
        "project": parse_qs(source.query).get("project", ["default"])[0],
        "name": (details.get("context") or {}).get("old_name") or unquote(source.path.rpartition("/")[2]),
        "location": event.get("location", ""),
        "user": requestor.get("username", ""),
        "protocol": requestor.get("protocol", ""),
        "timestamp": event["timestamp"],
    }


def journal_line(text: str) -> str:
    """Convert an event of `incus monitor` to a line for the journal, or return "" if it is not in `ACTIONS`."""
    return f"lifecycle {json.dumps(fields)}" if (fields := lifecycle_fields(text)) else ""


def announced_stop(text: str, now: float) -> Stop | None:
    """Return the stop that an event announces, if any. A forced stop has the action `instance-stopped`."""
    fields = lifecycle_fields(text)
    if fields.get("action") not in {"instance-stopped", "instance-shutdown"}:
        return None
    requested = fields["action"] == "instance-stopped" or bool(fields["user"] or fields["protocol"])
    return Stop(fields["project"], fields["name"], fields["location"], requested, now)


class Events:
    """A listener for the events of Incus. `listen` runs in a thread of its own."""

    def __init__(self, system: System) -> None:
        self._system, self._migration, self._connected = system, threading.Event(), math.inf
        self.stops: SimpleQueue[Stop] = SimpleQueue()

    def wait_for_migration(self, seconds: float) -> bool:
        """Wait up to `seconds` for a migration event, and return whether one arrived or may have been missed."""
        arrived = self._migration.wait(timeout=seconds)
        if arrived:
            self._migration.clear()
        return arrived or self._system.monotonic() < self._connected

    def listen(self) -> None:
        """Handle events until the service is stopped, and reconnect whenever Incus restarts."""
        while True:
            try:
                # Connecting to a stopped Incus would start it. It starts instances while its unit is still activating.
                if self._system.run(*_STATE, check=False).strip() in {"active", "activating"}:
                    self._follow()
            except (OSError, ValueError, KeyError) as error:
                _log.warning("the events of Incus cannot be read: %r", error)
            self._connected = math.inf
            self._system.sleep(RECONNECT)

    def _follow(self) -> None:
        self._connected = self._system.monotonic() + self._system.stretched(RECONNECT)
        for text in self._system.follow(*_MONITOR):
            if MIGRATING in text:
                self._migration.set()
            elif text.strip() and (line := journal_line(text)):
                _log.warning("%s", line)
                if stop := announced_stop(text, self._system.monotonic()):
                    self.stops.put(stop)
