"""Write the lifecycle events of instances to the journal, for `meshctl why`.

Incus announces these events to its listeners, but does not log them. Each member receives the events of the whole
cluster, so the record can be read while a host is down.
"""

import json
import logging
import subprocess
import time
from urllib.parse import parse_qs, unquote, urlsplit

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

_MONITOR = ("incus", "monitor", "--force-local", "--all-projects", "--type=lifecycle", "--format=json")
_STATE = ("systemctl", "is-active", "incus.service")

_log = logging.getLogger(__name__)


def journal_line(text: str) -> str:
    """Convert an event of `incus monitor` to a line for the journal, or return "" if it is not in `ACTIONS`.

    Only the fields named here are logged, because the context of an event can contain secrets. A renamed
    instance is logged under its old name.
    """
    event = json.loads(text)
    details = event["metadata"]
    if details["action"] not in ACTIONS:
        return ""
    source, requestor = urlsplit(details["source"]), details.get("requestor") or {}
    fields = {
        "action": details["action"],
        "project": parse_qs(source.query).get("project", ["default"])[0],
        "name": (details.get("context") or {}).get("old_name") or unquote(source.path.rpartition("/")[2]),
        "location": event.get("location", ""),
        "user": requestor.get("username", ""),
        "protocol": requestor.get("protocol", ""),
        "timestamp": event["timestamp"],
    }
    return f"lifecycle {json.dumps(fields)}"


def log_events() -> None:
    """Log events until the service is stopped, and reconnect whenever Incus restarts."""
    while True:
        try:
            # Connecting to a stopped Incus would start it. It starts instances while its unit is still activating.
            if subprocess.run(_STATE, capture_output=True, check=False).stdout.strip() in {b"active", b"activating"}:
                _follow_events()
        except (OSError, ValueError, KeyError) as error:
            _log.warning("the lifecycle events of Incus cannot be read: %r", error)
        time.sleep(RECONNECT)


def _follow_events() -> None:
    with subprocess.Popen(_MONITOR, stdout=subprocess.PIPE, encoding="utf-8") as monitor:
        try:
            for text in monitor.stdout or ():
                if text.strip() and (line := journal_line(text)):
                    _log.warning("%s", line)
        finally:
            monitor.kill()
