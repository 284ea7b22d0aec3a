"""Ask the hosts' exporters for the two things that cannot wait for the next examination."""

import asyncio
import json
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from typing import Any

TIMEOUT = 2


@dataclass(frozen=True)
class Signals:
    """What the exporters say at one moment."""

    reservations: frozenset[str] = frozenset()
    """What a run of meshctl is changing. A host that has just booted does not know that by itself."""
    states: tuple[object, ...] = ()
    """For each host, its observer's faults and the states of its cables and daemons, or None if it did not answer."""


async def read_signals(exporters: Sequence[str], seconds: float) -> Signals:
    answers = await asyncio.gather(*(asyncio.to_thread(_ask, exporter, seconds) for exporter in exporters))
    reservations = frozenset(name for answer in answers if answer for name in answer["reservations"])
    return Signals(reservations, tuple(answer and answer["states"] for answer in answers))


def _ask(exporter: str, seconds: float) -> dict[str, Any] | None:
    """Return the answer of one exporter, or None, which is a signal too."""
    try:
        with closing(HTTPConnection(exporter, timeout=seconds)) as connection:
            connection.request("GET", "/signals")
            return dict(json.load(connection.getresponse()))
    except (OSError, HTTPException, ValueError):
        return None
