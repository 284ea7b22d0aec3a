"""Store each timer's last result in Ceph's config-key store, where all hosts can read it even if one host fails."""

import json
from dataclasses import asdict, dataclass
from typing import Any

from meshctl.agent.system import TIMERS
from meshctl.services.parsing import parser

DUMP = {"prefix": "config-key dump", "key": TIMERS, "format": "json"}


@dataclass(frozen=True, slots=True)
class TimerRecord:
    """The schedule and the last result of one timer."""

    schedule: str
    due: float
    """The Unix time after which the timer's run counts as missed."""
    window: str = ""
    """The start of the last window in which the job was attempted."""
    over: bool = False
    """Whether the job needs no more attempts in its most recent time window."""
    done: tuple[str, ...] = ()
    """The hosts that the reboot job has handled in the last window."""
    failure: str = ""
    host: str = ""
    """The host that ran the last attempt and has its log."""
    left_out: str = ""
    """The data that the last backup does not hold."""

    def stored(self, name: str) -> dict[str, Any]:
        """Return the Ceph command that stores this record."""
        fields = {key: value for key, value in asdict(self).items() if value or key != "left_out"}
        return {"prefix": "config-key set", "key": TIMERS + name, "val": json.dumps(fields)}


def remove_command(name: str) -> dict[str, Any]:
    """Return the Ceph command that removes a timer's record."""
    return {"prefix": "config-key rm", "key": TIMERS + name}


@parser
def records(dump: str) -> dict[str, TimerRecord]:
    """Parse the output of `config-key dump` into records, keyed by timer name."""
    entries = {key.removeprefix(TIMERS): json.loads(value) for key, value in json.loads(dump).items()}
    return {name: TimerRecord(**fields | {"done": tuple(fields["done"])}) for name, fields in entries.items()}
