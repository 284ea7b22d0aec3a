"""Ping between loopback addresses every 10 ms, and measure the length of outages.

The pings run on the hosts, so the SSH connection does not affect the results. An outage is measured between the times
at which two answered packets were sent. A slow reply therefore does not count as an outage.

Sequence numbers alone do not reveal every outage. If a NIC has no carrier, the kernel refuses to send, and ping retries
with the same sequence number. Such a pause looks the same as a stalled host. To distinguish the two cases, each host
also pings itself: those pings continue during a network outage, but pause when the host stalls.
"""

import re
import secrets
from bisect import bisect
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from meshctl.host.base import Host

INTERVAL = 0.01
"""The seconds between two pings to the same target."""

LIFETIME = 300.0
"""The time in seconds after which the ping processes exit by themselves.

At one ping every 10 ms, ICMP sequence numbers would wrap around after 655 s.
"""

WITHHELD = 3
"""The threshold for detecting that the kernel refused to send pings to a peer.

If a host pings itself this many times between two consecutive replies from the peer, the gap counts as an outage.
Scheduling delays explain at most two such pings, because all probes of a host share one CPU.
"""

_SCRIPT = Path(__file__).with_name("probes.sh").read_text()
_COUNT = 'cd "$0" 2>/dev/null && for f; do [ ! -e "$f" ] || echo "$f $(grep -c "bytes from" "$f")"; done; :'
_REPLY = re.compile(
    r"^\[(?P<at>\d+\.\d+)\] \d+ bytes from .*icmp_seq=(?P<seq>\d+) ttl=(?P<ttl>\d+) time=(?P<rtt>[\d.]+) ms$",
    re.MULTILINE,
)
_PART = re.compile(r"^@@ (\S+)\n", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Reply:
    """A ping reply with its sequence number, send time (Unix seconds), TTL and round-trip time (ms)."""

    seq: int
    sent: float
    ttl: int
    rtt: float


@dataclass(frozen=True, slots=True)
class Loss:
    """The number of lost packets and the length of the outage in milliseconds, for one pair of hosts.

    Packets that the kernel refused to send count towards `ms` but not towards `lost`. `ttl` is the TTL of the last
    reply, which is 64 over a direct cable and one less for each intermediate host.
    """

    lost: int
    ms: float
    ttl: int


class Probes:
    """The ping probes of one host. `run` returns after `stop` is called."""

    def __init__(self, host: Host, source: str, targets: Sequence[str]) -> None:
        self._host = host
        self._source = source
        self._targets = tuple(targets)
        self.last_words = ""
        """The last lines of the probes' output, available after they exit."""
        self._folder = f"/run/meshctl-probes-{secrets.token_hex(4)}"

    async def run(self) -> dict[str, Loss]:
        """Ping until stopped, and return the loss for each target. Raises ValueError if a target never replied."""
        words = [self._source, f"{INTERVAL:g}", f"{LIFETIME:g}", self._source, *self._targets]
        argv = ["sh", "-c", _SCRIPT, "probes.sh", self._folder, *words]
        output = (await self._host.query(argv, timeout=LIFETIME + 20)).stdout
        self.last_words = " / ".join(output.splitlines()[-3:])
        found = replies(output)
        return {target: loss(found[target], found[self._source]) for target in self._targets}

    async def answered(self) -> dict[str, int]:
        """Return the number of replies so far for each target. The result is empty until the probes start."""
        lines = (await self._host.query(["sh", "-c", _COUNT, self._folder, *self._targets])).stdout.splitlines()
        # If a probe exits during the query, its target has no count.
        return {target: int(count) for target, _, count in (line.partition(" ") for line in lines) if count}

    async def stop(self) -> None:
        """Signal the probes to exit, so that `run` returns."""
        await self._host.query(["sh", "-c", '[ ! -d "$0" ] || : >"$0/stop"', self._folder])


def replies(output: str) -> dict[str, tuple[Reply, ...]]:
    """Parse the output of probes.sh into the replies of each target, without duplicates."""
    _, *parts = _PART.split(output)
    return {to: ping_replies(text) for to, text in zip(parts[::2], parts[1::2], strict=True)}


def ping_replies(output: str) -> tuple[Reply, ...]:
    """Parse the output of `ping -D` into replies, sorted by sequence number."""
    found = (
        Reply(int(m["seq"]), float(m["at"]) - float(m["rtt"]) / 1000, int(m["ttl"]), float(m["rtt"]))
        for m in _REPLY.finditer(output)
    )
    return tuple({reply.seq: reply for reply in sorted(found, key=lambda reply: reply.seq)}.values())


def loss(answers: Sequence[Reply], own: Sequence[Reply]) -> Loss:
    """Compute the loss between the first and the last reply.

    `own` contains the replies to the host's pings to itself. Raises ValueError if `answers` is empty.
    """
    if not answers:
        raise ValueError("no packet was answered")
    ticks = [reply.sent for reply in own]

    def silent(a: Reply, b: Reply) -> bool:
        return b.seq - a.seq > 1 or bisect(ticks, b.sent) - bisect(ticks, a.sent) >= WITHHELD

    gaps = [(a, b) for a, b in pairwise(answers) if silent(a, b)]
    lost = sum(b.seq - a.seq - 1 for a, b in gaps)
    return Loss(lost, 1000 * sum(max(0.0, b.sent - a.sent - INTERVAL) for a, b in gaps), answers[-1].ttl)


def percentile(values: Iterable[float], share: float) -> float:
    """Return the nearest-rank percentile for `share` (0 to 1). Raises ValueError if there are no values."""
    ordered = sorted(values)
    if not ordered:
        raise ValueError("cannot compute a percentile: there are no values")
    return ordered[max(0, min(len(ordered) - 1, -(-int(share * 1000) * len(ordered) // 1000) - 1))]
