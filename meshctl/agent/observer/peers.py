"""Exchange measurements with the other hosts. A part is bypassed only if its spare is known to work better.

The datagrams depend on no daemon, because any daemon may be the part that hangs.
"""

import json
import math
import threading
from collections.abc import Mapping
from typing import Any

from meshctl.agent.datagrams import Channel
from meshctl.agent.system import System

PORT = 3791
FRESH = 3
"""The seconds for which a measurement counts. Each host sends its own about once a second."""


class Peers:
    """The latest value that each other host has sent for each topic. `addresses` has the loopbacks of all hosts."""

    def __init__(self, system: System, name: str, addresses: Mapping[str, str]) -> None:
        self._system, self._name, self._address = system, name, addresses[name]
        self._others = {other: address for other, address in addresses.items() if other != name}
        self._channel = Channel(system, PORT, name, {other: [addresses[other]] for other in self._others}, _author)
        self._latest: dict[tuple[str, str], tuple[float, Any]] = {}
        self._lock, self._began = threading.Lock(), system.monotonic()

    def share(self, topic: str, value: object) -> None:
        for name in filter(self.is_routed, self._others):
            self._channel.send(name, json.dumps([self._name, topic, value]), routed=True)

    def values(self, topic: str) -> dict[str, Any]:
        """Return the fresh values of a topic by host."""
        with self._lock:
            for name, subject, value in filter(None, map(_parse_datagram, self._channel.receive())):
                self._latest[name, subject] = self._system.monotonic(), value
        oldest = self._system.monotonic() - self._system.stretched(FRESH)
        entries = {name: self._latest.get((name, topic), (-math.inf, None)) for name in self._others}
        return {name: value for name, (time, value) in entries.items() if time > oldest}

    def silence(self, name: str, topic: str) -> float:
        """Return the seconds since a host's last value, or since this program has started."""
        self.values(topic)
        return self._system.monotonic() - self._latest.get((name, topic), (self._began,))[0]

    def is_routed(self, name: str) -> bool:
        """Return whether the mesh has a route to a host. The default route has another source address."""
        return self._system.source_for(self._others[name]) == self._address


def _author(text: str) -> str:
    return parsed[0] if (parsed := _parse_datagram(text)) else ""


def _parse_datagram(text: str) -> tuple[str, str, Any] | None:
    """Return the sender, the topic and the value, or None for a datagram of another program."""
    try:
        name, topic, value = json.loads(text)
    except (TypeError, ValueError, RecursionError):
        return None
    return str(name), str(topic), value
