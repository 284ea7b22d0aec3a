"""The datagrams with which neighbours tell a restart of FRR from a lost host.

A ping would not do, because the kernel of a frozen host still answers it.
"""

import math
from collections.abc import Sequence

from meshctl.agent.system import System

from .peer import Peer

PORT = 3790
HEARD = "/run/meshctl-ceph-failover/heard"
"""The file with the names of the neighbours whose beacon has ever arrived, which the role's gate reads."""
SILENT = 0.7
"""The seconds without a beacon after which a neighbour is silent."""


class Beacons:
    """This host's beacon, and the time at which each neighbour's last one arrived."""

    def __init__(self, system: System, name: str, peers: Sequence[Peer]) -> None:
        self._system, self._name, self._peers = system, name, peers
        self._heard: dict[str, float] = {}

    def send(self) -> None:
        for link in (link for peer in self._peers for link in peer.links):
            self._system.send_datagram(link, PORT, self._name)

    def receive(self) -> None:
        names = set(self._system.datagrams(PORT)) & {peer.name for peer in self._peers}
        new = names - self._heard.keys()
        self._heard |= dict.fromkeys(names, self._system.monotonic())
        if new:
            self._system.path(HEARD).write_text(" ".join(self._heard))

    def silence(self, peer: Peer) -> float:
        """Return the age of a peer's last beacon. A neighbour that never sent one may lack this service."""
        self.receive()
        return self._system.monotonic() - self._heard.get(peer.name, math.inf if peer.links else -math.inf)

    def is_silent(self, peer: Peer) -> bool:
        return self.silence(peer) > self._system.stretched(SILENT)
