"""Fetch log records from all hosts, and measure how their clocks differ from this machine's."""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from importlib.resources import files

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import TOO_SLOW, answer_or_error, why
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.reminders import waiting_for
from meshctl.services.parsing import parse_output, parser

_CLOCK = ("date", "+%s.%N")
_NEGLIGIBLE = 0.25
"""The difference between two clocks, in seconds, that is not corrected."""


@dataclass(frozen=True, slots=True)
class LogMessage:
    """A log message. `at` is in seconds since the epoch, by the clock of the host that wrote it."""

    at: float
    source: str
    message: str


@dataclass(frozen=True, slots=True)
class HostLog:
    """The selected records of one host, oldest first."""

    records: tuple[LogMessage, ...] = ()
    gaps: tuple[str, ...] = ()
    """The reasons why records may be missing."""
    readable: bool = True
    offset: float = 0.0
    """The number of seconds by which the host's clock is ahead of this machine's."""
    offset_error: float = 0.0


async def fetch_logs(
    cluster: Cluster, since: float, patterns: Mapping[str, Sequence[str]], limit: int
) -> dict[str, HostLog]:
    """Return the matching records of each host. A host that does not answer gets a log that is not `readable`."""
    results = await cluster.each(lambda _node, host: answer_or_error(_fetch_log(host, since, patterns, limit)))
    return align_clocks({name: _unread(one) if isinstance(one, HostError) else one for name, one in results.items()})


def _unread(error: HostError) -> HostLog:
    advice = "; try a longer --timeout" if why(error) == TOO_SLOW else ""
    return HostLog(gaps=(f"its logs could not be read ({error.message}){advice}",), readable=False)


async def _fetch_log(host: Host, since: float, patterns: Mapping[str, Sequence[str]], limit: int) -> HostLog:
    error, offset = min([await _measure_clock(host) for _ in range(2)])
    request = json.dumps({"since": max(0, since + offset), "patterns": patterns, "limit": limit, "root": "/"})
    argv = ["python3", "-IS", "-", request]
    with waiting_for(f"the logs of {host.name}"):
        result = await host.query(argv, stdin=(files(__package__) / "reader.py").read_bytes(), timeout=600)
    return replace(parse_output(host.name, argv, host_log, result.stdout), offset=offset, offset_error=error)


async def _measure_clock(host: Host) -> tuple[float, float]:
    """Return the largest possible error of the measurement and the clock's offset, both in seconds."""
    sent = time.time()
    output = (await host.query(_CLOCK)).stdout
    error = (time.time() - sent) / 2
    return error, parse_output(host.name, _CLOCK, float, output) - sent - error


@parser
def host_log(output: str) -> HostLog:
    """Parse the output of reader.py."""
    found = json.loads(output)
    return HostLog(tuple(LogMessage(*one) for one in found["records"]), tuple(found["gaps"]))


def align_clocks(logs: Mapping[str, HostLog]) -> dict[str, HostLog]:
    """Give the same offset to clocks that agree within the error of the measurement.

    chrony is far more precise than a measurement over SSH, which would otherwise reorder the events of such hosts.
    """
    references, offsets = [HostLog()], {}
    for name, log in sorted(logs.items(), key=lambda item: item[1].offset_error):
        tolerance = log.offset_error + _NEGLIGIBLE
        agreeing = (one for one in reversed(references) if abs(one.offset - log.offset) <= tolerance + one.offset_error)
        references.append(next(agreeing, log))
        offsets[name] = references[-1].offset
    return {name: replace(log, offset=offsets[name]) for name, log in logs.items()}
