"""The file in which every host has the result of the last examination. `meshctl/condition/published.py` defines it."""

import json
from typing import Any

from .system import System

UNIT = "meshctl-examiner.service"
DIRECTORY = "/run/meshctl-examination"
FILE = f"{DIRECTORY}/result.json"
OVERDUE = 300
"""The age in seconds from which the lack of a newer result is reported."""
CONFIRMED = 2
"""The number of examinations in a row that must find a fault before its alert is sent."""


def arrival(system: System) -> float | None:
    """Return the time at which the result arrived by this host's clock, or None if none has since the boot."""
    try:
        return system.path(FILE).stat().st_mtime
    except FileNotFoundError:
        return None


def read(system: System) -> tuple[dict[str, Any], float] | None:
    """Return the result and the time of its arrival, or None if there is none."""
    time = arrival(system)
    return None if time is None else (json.loads(system.path(FILE).read_bytes()), time)
