"""Cables that lose some of their packets. One ping cannot tell that from a wrong MTU, or from a good cable."""

import re

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.topology import Topology

from .cables import SMALL, Way

FIRST, SECOND = 40, 200
"""Packets of the burst that every cable gets, and of the one that measures a cable that has lost any."""
LOSSY = 2
"""The percentage from which a cable is reported. A busy host answers the last packets of a burst too late."""

_COUNTS = re.compile(r"(\d+) packets transmitted, (\d+) received")


def burst(way: Way, count: int) -> list[str]:
    """Return the command that sends small packets two milliseconds apart."""
    return ["ping", "-n", "-q", "-s", str(SMALL), "-c", str(count), "-i", "0.002", "-W", "1", *way.port.reach]


async def percent(host: Host, way: Way) -> int:
    """Return the percentage of packets that get no answer; 0 for a good cable, and for one that carries nothing."""
    if way.port.shared and not way.port.peer_address:  # several hosts answer one packet
        return 0
    lost = await _lost(host, burst(way, FIRST)) and await _lost(host, burst(way, SECOND))
    return round(lost) if lost >= LOSSY else 0


async def _lost(host: Host, argv: list[str]) -> float:
    counts = _COUNTS.search((await host.query(argv, ok=None)).stdout)
    sent, received = (int(counts[1]), int(counts[2])) if counts else (0, 0)
    return 100 * (sent - received) / sent if 0 < received < sent else 0


def problem(topology: Topology, way: Way, lost: int) -> Problem:
    """Return the problem of a cable that loses so many percent."""
    return Problem(
        way.node.name,
        f"{way.cable} loses packets",
        "an answer to every packet",
        f"{lost} % get none",
        " ".join(burst(way, SECOND)),
        "Replace the cable or its transceivers. Until then, unplug it if doctor says that it may fail. "
        f"`meshctl certify {topology.source}` measures each direction.",
    )
