"""The examiner's SSH connections. They stay open, because each login costs CPU time and lines in the journal."""

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack

from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import QUERY_TIMEOUT, Host, Result
from meshctl.host.views import ReadOnlyHost

ANSWER = 10
LOGIN_VALID = 900
"""The seconds for which a successful test of the login from one host to another is not repeated."""
INCUS_IS_STARTED = ("test", "-L", "/run/systemd/units/invocation:incus.service")
_NO_SOCKET = "INCUS_SOCKET=/run/incus.service-is-stopped"
_GUARD = ("sh", "-c", f'{" ".join(INCUS_IS_STARTED)} || export {_NO_SOCKET}; exec "$@"', "sh")

Connect = Callable[[], AbstractAsyncContextManager[tuple[Mapping[str, Host], Sequence[HostError]]]]


class ExaminedHost(ReadOnlyHost):
    """A read-only host that is spared the two side effects which queries would have each minute.

    While Incus is stopped, its client finds no socket, because the real one would start the daemon again. The timers'
    test of an SSH login is seldom repeated.
    """

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self.incus_is_started = True
        self.is_reserved = False
        """Whether a run is changing the host. It may stop Incus at any moment, so each query checks that again."""
        self._logins: dict[tuple[str, ...], tuple[float, Result]] = {}

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run the query, unless it is a login that has recently succeeded."""
        if (login := self._logins.get(tuple(argv))) and time.monotonic() - login[0] < LOGIN_VALID:
            return login[1]
        result = await super().query([*self._prefix(), *argv], stdin=stdin, timeout=timeout, ok=ok)
        if argv[0] == "ssh" and result.ok:
            self._logins[tuple(argv)] = (time.monotonic(), result)
        return result

    def _prefix(self) -> Sequence[str]:
        if not self.incus_is_started:
            return ("env", _NO_SOCKET)
        return _GUARD if self.is_reserved else ()


class Connections:
    """The connections to those hosts that answered the last time."""

    def __init__(self, connect: Connect) -> None:
        self._connect, self._open = connect, AsyncExitStack()
        self.hosts: dict[str, Host] = {}
        self.errors: dict[str, HostError] = {}
        self._views: dict[str, ExaminedHost] = {}

    async def read_only_hosts(self, reserved_hosts: Collection[str] = ()) -> dict[str, Host]:
        """Return the hosts that answer now. All connections are opened again if one is missing or does not answer."""
        await self._check_hosts()
        if self.errors or not self.hosts:
            await self._open.aclose()
            hosts, errors = await self._open.enter_async_context(self._connect())
            self.hosts, self.errors = dict(hosts), {error.host: error for error in errors}
            self._views = {name: ExaminedHost(host) for name, host in hosts.items()}
            await self._check_hosts()
        for name, view in self._views.items():
            view.is_reserved = name in reserved_hosts
        return {name: self._views[name] for name in self.hosts}

    async def _check_hosts(self) -> None:
        """Drop the hosts that do not answer, and find out where Incus is stopped."""
        hosts = list(self.hosts.values())
        asking = (host.query(INCUS_IS_STARTED, ok=(0, 1), timeout=ANSWER) for host in hosts)
        for host, answer in zip(hosts, await asyncio.gather(*map(answer_or_error, asking)), strict=True):
            if isinstance(answer, HostError):
                self.errors[host.name] = answer
                del self.hosts[host.name]
            else:
                self._views[host.name].incus_is_started = answer.ok
