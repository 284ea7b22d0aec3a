"""Ask the hosts' exporters for the two things that cannot wait for the next examination."""

import asyncio
import json
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException

TIMEOUT = 2


@dataclass(frozen=True)
class Signals:
    """What the exporters say at one moment."""

    operated: bool = False
    """Whether a run of meshctl is changing a host. A host that has just booted does not know that by itself."""
    faults: tuple[object, ...] = ()
    """For each host, the faults in its observer's record, or None if it did not answer."""


async def read_signals(exporters: Sequence[str], seconds: float) -> Signals:
    answers = await asyncio.gather(*(asyncio.to_thread(_ask, exporter, seconds) for exporter in exporters))
    operated = any(answer["operated"] for answer in answers if answer)
    return Signals(operated, tuple(answer and answer["faults"] for answer in answers))


def _ask(exporter: str, seconds: float) -> dict[str, object] | None:
    """Return the answer of one exporter, or None, which is a signal too."""
    try:
        with closing(HTTPConnection(exporter, timeout=seconds)) as connection:
            connection.request("GET", "/signals")
            return dict(json.load(connection.getresponse()))
    except (OSError, HTTPException, ValueError):
        return None
