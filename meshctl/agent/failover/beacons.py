"""The datagrams with which neighbours tell a restart of FRR from a lost host.

A ping would not do, because the kernel of a frozen host still answers it.
"""

import math
from collections.abc import Collection, Sequence

from meshctl.agent.datagrams import Channel
from meshctl.agent.system import System

from .peer import Peer

PORT = 3790
HEARD = "/run/meshctl-ceph-failover/heard"
"""The file with the names of the neighbours whose beacons count, which the role's gate reads."""
SILENT = 0.7
"""The seconds without a beacon after which a neighbour is silent."""
UNRELIABLE = 10
"""The seconds without a beacon after which those of a neighbour that still has a route no longer count.

Routing loses a host that is down or frozen much sooner, so this neighbour signs with another key or lacks the service.
"""
_CLOSED = " has closed its connections"
"""The suffix of a beacon for a neighbour that was given up, and could not be sent a TCP reset for lack of a route."""


def _author(beacon: str) -> str:
    return beacon.removesuffix(_CLOSED)


class Beacons:
    """This host's beacon, and the time at which each neighbour's last one arrived."""

    def __init__(self, system: System, name: str, peers: Sequence[Peer]) -> None:
        self._system, self._name, self._peers = system, name, peers
        self._channel = Channel(system, PORT, name, {peer.name: peer.links for peer in peers}, _author)
        self._heard: dict[str, float] = {}
        self._last: dict[str, str] = {}
        self._given_up = False

    def send(self, closed: Collection[str]) -> None:
        """Send the beacon, and tell the neighbours in `closed` that this host has closed its connections to them."""
        for peer in self._peers:
            self._channel.send(peer.name, f"{self._name}{_CLOSED}" if peer.name in closed else self._name)

    def receive(self) -> None:
        texts = {_author(text): text for text in self._channel.receive()}
        self._last |= texts
        new = texts.keys() - self._heard.keys()
        self._heard |= dict.fromkeys(texts, self._system.monotonic())
        if new:
            self._publish_heard()

    def forget_unheard(self, routed: Collection[str]) -> None:
        """Forget the neighbours that are routed but not heard, so that their silence is not taken for their loss."""
        oldest = self._system.monotonic() - self._system.stretched(UNRELIABLE)
        for name in [name for name, heard_at in self._heard.items() if name in routed and heard_at < oldest]:
            del self._heard[name]
            self._last.pop(name)
            self._publish_heard()

    def _publish_heard(self) -> None:
        self._system.path(HEARD).write_text(" ".join(self._heard))

    def silence(self, peer: Peer) -> float:
        """Return the age of a peer's last beacon. A neighbour whose beacons do not count is never silent."""
        self.receive()
        return self._system.monotonic() - self._heard.get(peer.name, math.inf if peer.links else -math.inf)

    def is_silent(self, peer: Peer) -> bool:
        return self.silence(peer) > self._system.stretched(SILENT)

    def was_given_up(self) -> bool:
        """Return whether the neighbours have begun to report closed connections since the previous call."""
        reports = [self._last.get(peer.name, "") for peer in self._peers if not self.is_silent(peer)]
        before, self._given_up = self._given_up, any(text.endswith(_CLOSED) for text in reports)
        return self._given_up and not before
