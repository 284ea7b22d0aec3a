"""Decide whether a run can go on after it has lost a connection or a lock, and connect to the hosts again.

While a host is not locked, its watchdogs undo the run's temporary settings, and healing may move instances. No step can
therefore continue where it stopped. `meshctl/operations/job.py` starts the operation again instead, and the operation
reads its progress from the hosts, as it does after a crash.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from meshctl.errors import ConnectError, HostError, HostKeyError, MeshctlError, RolledBackError, WaitError, single
from meshctl.host.wait import until

if TYPE_CHECKING:  # Commands that connect to no host start faster without asyncssh.
    from meshctl.host.ssh import SshHost

PATIENCE = 120.0
"""The seconds for which a run tries to connect again, which are multiplied by `timeouts.slow`."""

REPEATS = 5
"""The number of times that one step is repeated. A step that itself cuts the connection must not run for ever."""

_DETECTION = 10.0
"""The seconds within which the SSH keepalive closes a connection that has become silent."""

_LOGIN = 15.0
"""The seconds for one round of connection attempts."""


def _ignore(_text: str) -> None:
    return


class Reconnection:
    """The state of one run's connections. Without hosts, no failure is ever repeated."""

    def __init__(
        self,
        hosts: Mapping[str, "SshHost"] | None = None,
        say: Callable[[str], None] = _ignore,
        patience: float = PATIENCE,
    ) -> None:
        self._hosts = dict(hosts or {})
        self._say = say
        self._patience = patience
        self._failures: Counter[str] = Counter()
        self._attempt = 1
        self._first_rollback: int | None = None
        self._given_up = not self._hosts
        self.restored = False
        """Whether the connections are back, so that the operation must start again."""
        self.notes: list[str] = []
        """The notes for the report, which name each loss and each host that did not return."""

    @property
    def lost_hosts(self) -> list[str]:
        """The names of the hosts whose connection or lock is known to be lost."""
        return [name for name, host in self._hosts.items() if host.cut_off]

    async def explains(self, step: str, error: MeshctlError | None = None) -> bool:
        """Return whether a failure may be the effect of a lost connection or lock, and is worth another attempt.

        The type of the error does not decide, because steps turn a missing answer into timeouts and refusals.
        """
        if self._given_up:
            return False
        await asyncio.gather(*(_detect_silence(host) for host in self._hosts.values()))
        if not self.lost_hosts:
            return False
        self._failures[step] += 1
        if self._failures[step] > REPEATS:
            self.notes.append(f"the connection was lost {REPEATS + 1} times at the same point, so the run gave up")
            self._given_up = True
        if error and any(isinstance(one, RolledBackError) for one in single(error)) and not self._may_repeat_rollback():
            self._given_up = True
        return not self._given_up

    def _may_repeat_rollback(self) -> bool:
        """Return whether this machine's own network may have caused a rollback.

        The change itself is at fault if some host stayed reachable, or if an earlier attempt was rolled back too.
        """
        self._first_rollback = self._first_rollback or self._attempt
        return len(self.lost_hosts) == len(self._hosts) and self._first_rollback == self._attempt

    async def restore(self) -> bool:
        """Connect to the lost hosts again, and return whether all of them answer with their known host keys."""
        if self._given_up or self.restored:
            return not self._given_up
        lost = self.lost_hosts
        names = ", ".join(lost)
        seconds = self._patience * max(host.slow for host in self._hosts.values())
        self._say(f"lost the connection or the lock on {names}; connecting again for up to {seconds:g} s")
        failures = await asyncio.gather(*(_reconnect(self._hosts[name], seconds) for name in lost))
        if any(failures):
            self.notes += filter(None, failures)
            self._given_up = True
            return False
        self.notes.append(f"the run lost its connection to {names}, connected again and resumed")
        self.restored = True
        return True

    def begin_attempt(self) -> None:
        """Forget the lost locks, once no step of the interrupted attempt can start a command any more."""
        self._say("connected again; the run continues from the current state of the hosts")
        self.restored = False
        self._attempt += 1
        for host in self._hosts.values():
            host.guard = None


async def _detect_silence(host: "SshHost") -> None:
    """Wait until a host answers or its connection closes. A short timeout can expire before the keepalive does."""
    with suppress(HostError, TimeoutError):  # The caller only reads the state of the connection.
        await asyncio.wait_for(host.query(["true"]), _DETECTION * host.slow)


async def _reconnect(host: "SshHost", seconds: float) -> str:
    """Replace the connection to a host. Return the reason if that has failed, and otherwise an empty string."""

    async def why_not_connected() -> str:
        try:
            await host.reconnect(seconds=min(seconds, _LOGIN * host.slow))
        except HostKeyError:
            raise
        except ConnectError as error:  # A host that boots also rejects logins for a moment.
            return error.message
        return ""

    try:
        await until(f"a new connection to {host.name}", why_not_connected, timeout=seconds, rest=0)
    except WaitError as error:
        return f"{host.name} did not return within {seconds:g} s: {error.seen}"
    except HostKeyError as error:
        return f"{host.name} was not trusted again: {error.message}"
    return ""
