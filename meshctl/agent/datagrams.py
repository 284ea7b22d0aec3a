"""Exchange signed datagrams with the other hosts. Guests behind NAT and local users can reach the same ports.

A signed datagram is `signed SIGNATURE SESSION TIME TEXT`. The session is the date at which the sender's program has
started, and the time is the sender's monotonic clock. The receiver accepts only rising times within a session. It never
compares them with its own clock, so a wrong clock has no effect.
"""

import hmac
import math
import re
import threading
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

from . import ceph_keys
from .system import System

FORMER_KEY = 120
"""The seconds for which a key is still accepted after it has left this host's files."""
_READ_KEYS = 1

_SIGNED = re.compile(r"signed ([0-9a-f]{64}) (([0-9]{1,20}) ([0-9]{1,20}) (.*))", re.DOTALL)


class Keys:
    """The secret of Ceph's `client.admin`, which every host has and no guest can read.

    A rotation first stages the next secret on all hosts, and each host then switches at its own time.
    """

    def __init__(self, system: System) -> None:
        self._system, self._read_at = system, -math.inf
        self._seen_at: dict[str, float] = {}
        self._current = ""

    def for_signing(self) -> str:
        """Return the secret that this host uses, or "" if it has never had one."""
        self._read()
        return self._current

    def accepted(self) -> set[str]:
        self._read()
        oldest = self._system.monotonic() - self._system.stretched(FORMER_KEY)
        return {self._current, *(secret for secret, seen_at in self._seen_at.items() if seen_at > oldest)} - {""}

    def _read(self) -> None:
        if (now := self._system.monotonic()) - self._read_at < _READ_KEYS:
            return
        self._read_at = now
        with suppress(OSError, UnicodeError):  # The known secrets stay valid if the system disk fails.
            self._current = ceph_keys.admin_secret(self._system, ceph_keys.ADMIN) or self._current
            staged = ceph_keys.admin_secret(self._system, ceph_keys.STAGED)
            self._seen_at |= {self._current: now, staged: now}


class Channel:
    """The datagrams of the host `name` on one UDP port. Several threads may use it.

    `addresses` has the addresses of each other host. "ff02::1%NIC" stands for the other end of that NIC's cable.
    `author` returns the name of the host from which a text claims to come.
    """

    def __init__(
        self,
        system: System,
        port: int,
        name: str,
        addresses: Mapping[str, Collection[str]],
        author: Callable[[str], str],
    ) -> None:
        self._system, self._port, self._name, self._addresses, self._author = system, port, name, addresses, author
        self._keys, self._lock = Keys(system), threading.Lock()
        self._session, self._time = max(0, round(system.date() * 1e6)), 0
        self._latest_times: dict[tuple[str, str], int] = {}

    def send(self, host: str, text: str, *, routed: bool = False) -> None:
        """Send a text to all addresses of a host. A host that has never had a key sends nothing."""
        with self._lock:
            if not (secret := self._keys.for_signing()):
                return
            self._time = max(self._time + 1, round(self._system.monotonic() * 1e6))
            content = f"{self._session} {self._time} {text}"
            datagram = f"signed {self._signature(secret, host, content)} {content}"
            for address in self._addresses[host]:
                self._system.send_datagram(address, self._port, datagram, routed=routed)

    def receive(self) -> list[str]:
        """Return the texts that the other hosts have sent since the previous call."""
        texts = []
        with self._lock:
            for datagram in self._system.datagrams(self._port):
                signed = _SIGNED.fullmatch(datagram)
                if signed and self._accept_signed(*signed.groups()):
                    texts.append(signed[5])
        return texts

    def _signature(self, secret: str, receiver: str, content: str) -> str:
        message = f"meshctl datagram to {receiver} port {self._port}: {content}"
        return hmac.digest(secret.encode(), message.encode(), "sha256").hex()

    def _accept_signed(self, signature: str, content: str, session: str, time: str, text: str) -> bool:
        """Return whether a datagram is genuine and new, and remember it if so."""
        expected = (self._signature(secret, self._name, content) for secret in self._keys.accepted())
        if not any(hmac.compare_digest(signature, one) for one in expected):
            return False
        host = self._author(text)
        if host not in self._addresses or int(time) <= self._latest_times.get((host, session), -1):
            return False
        self._latest_times[host, session] = int(time)
        return True
