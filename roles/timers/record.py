"""How each timer fared, in Ceph's config-key store: any host may run it, and any may be lost."""

import json
from dataclasses import asdict, dataclass
from typing import Any

from meshctl.services.onhost import TIMERS
from meshctl.services.parsing import parser

DUMP = {"prefix": "config-key dump", "key": TIMERS, "format": "json"}


@dataclass(frozen=True, slots=True)
class Record:
    """Of one timer."""

    schedule: str
    due: float
    """Unix time after which it counts as missed."""
    window: str = ""
    """The start of the last one in which it was tried."""
    over: bool = False
    """Whether that window has no further try."""
    done: tuple[str, ...] = ()
    """The hosts that have had their reboot in it."""
    failure: str = ""
    host: str = ""
    """Who tried last, and has the log."""
    left_out: str = ""
    """The data that the last backup does not hold."""

    def stored(self, name: str) -> dict[str, Any]:
        """The command that keeps it."""
        fields = {key: value for key, value in asdict(self).items() if value or key != "left_out"}
        return {"prefix": "config-key set", "key": TIMERS + name, "val": json.dumps(fields)}


def removed(name: str) -> dict[str, Any]:
    """The command that removes one."""
    return {"prefix": "config-key rm", "key": TIMERS + name}


@parser
def records(dump: str) -> dict[str, Record]:
    """The answer to DUMP, by timer."""
    told = {key.removeprefix(TIMERS): json.loads(value) for key, value in json.loads(dump).items()}
    return {name: Record(**one | {"done": tuple(one["done"])}) for name, one in told.items()}
