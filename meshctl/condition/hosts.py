"""Host wrappers for health checks, which enforce a shared deadline or stand in for an unreachable host."""

import asyncio
import signal
import time
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import NoReturn

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandTimeout, ConnectionLost, HostError, LoginStalledError
from meshctl.host.base import QUERY_TIMEOUT, Files, Host, Result
from meshctl.host.views import ReadOnlyHost

MARGIN = 0.15
"""The number of seconds by which a remote command's timeout precedes the deadline of the health check.

The host needs this time to terminate the command and report the timeout.
"""

_STARTUP = 2.0
"""The seconds that a query gets beyond `shortest_wait`, so that its program can start and report its own timeout."""

_ALARM = frozenset({-signal.SIGALRM, 128 + signal.SIGALRM})
"""The statuses with which the programs of Open vSwitch and OVN end at their own timeout."""


class ImpatientHost(ReadOnlyHost):
    """A host wrapper that raises CommandTimeout at a shared deadline, regardless of each query's own timeout."""

    def __init__(self, host: Host, deadline: float) -> None:
        super().__init__(host)
        self._deadline = deadline
        self.lost: ConnectionLost | None = None
        """The error that was raised if the connection was lost during the health check."""
        self.late = False
        """Whether a query has timed out."""
        self.skipped = False
        """Whether a query was not run, because no time was left."""

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run a query within the time that remains until the deadline."""
        async with self._in_time(argv, timeout) as limit:
            result = await super().query(argv, stdin=stdin, timeout=limit, ok=ok)
            if result.status in _ALARM:
                raise CommandTimeout(self.name, argv, limit)
            return result

    async def differing(self, files: Files) -> frozenset[str]:
        """Compare files within the time that remains until the deadline."""
        if not files:
            return frozenset()
        async with self._in_time(["stat", *files], QUERY_TIMEOUT):
            return await super().differing(files)

    @asynccontextmanager
    async def _in_time(self, argv: Sequence[str], seconds: float) -> AsyncIterator[float]:
        """Cancel the enclosed block at the deadline, and yield the timeout in seconds for its command."""
        left = self._deadline - time.monotonic()
        if left <= MARGIN:
            self.skipped = True
            raise CommandTimeout(self.name, argv, 0)
        limit = min(max(seconds, self.shortest_wait + _STARTUP), left - MARGIN)
        try:
            async with asyncio.timeout(left):
                yield limit
        except TimeoutError:
            self.late = True
            raise CommandTimeout(self.name, argv, limit) from None
        except (CommandTimeout, LoginStalledError):
            self.late = True
            raise
        except ConnectionLost as error:
            self.lost = error
            raise


class AbsentHost(ReadOnlyHost):
    """A placeholder for an unreachable host. Every query raises the original connection error."""

    def __init__(self, name: str, error: HostError) -> None:
        self.name = name
        self._error = error

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Raise the host's connection error."""
        self._raise()

    async def differing(self, files: Files) -> frozenset[str]:
        """Raise the host's connection error."""
        self._raise()

    def _raise(self) -> NoReturn:
        raise self._error


def with_deadline(cluster: Cluster, unreachable: Mapping[str, HostError], seconds: float) -> Cluster:
    """Return a read-only cluster that includes the unreachable hosts, and whose queries all end within `seconds`."""
    deadline = time.monotonic() + seconds
    hosts: dict[str, Host] = {name: ImpatientHost(host, deadline) for name, host in cluster.hosts.items()}
    return replace(cluster, hosts=hosts | {name: AbsentHost(name, error) for name, error in unreachable.items()})
