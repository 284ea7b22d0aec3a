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
_UNHEARD = " does not hear you"
"""The suffix of a beacon for a silent neighbour, which may still be able to receive."""


class Beacons:
    """This host's beacon, and the time at which each neighbour's last one arrived."""

    def __init__(self, system: System, name: str, peers: Sequence[Peer]) -> None:
        self._system, self._name, self._peers = system, name, peers
        self._heard: dict[str, float] = {}
        self._last: dict[str, str] = {}

    def send(self) -> None:
        for peer in self._peers:
            text = f"{self._name}{_UNHEARD}" if self.is_silent(peer) else self._name
            for link in peer.links:
                self._system.send_datagram(link, PORT, text)

    def receive(self) -> None:
        texts = {text.removesuffix(_UNHEARD): text for text in self._system.datagrams(PORT)}
        names = texts.keys() & {peer.name for peer in self._peers}
        self._last |= {name: texts[name] for name in names}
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

    def is_interrupted(self, peer: Peer) -> bool:
        """Return whether the beacons fail in at least one direction."""
        return self.is_silent(peer) or self._last.get(peer.name, "").endswith(_UNHEARD)
