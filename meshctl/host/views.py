"""Host wrappers that reject changes, record changes, or cache query results."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager

from meshctl.errors import CommandError, HostError, shown
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, File, Files, Host, HostChange, Record, Result, kind_of


class ReadOnlyHost(Host):
    """A host wrapper that rejects every change. It is used for health checks, which must never modify a host."""

    def __init__(self, host: Host) -> None:
        self.name = host.name
        self.slow = host.slow
        self.shortest_wait = host.shortest_wait
        self._host = host

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Forward the query to the wrapped host."""
        return await self._host.query(argv, stdin=stdin, timeout=timeout, ok=ok)

    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Raise HostError, because this host is read-only."""
        raise HostError(self.name, f"`{' '.join(argv)}` is not allowed in a read-only step")

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Raise HostError, because this host is read-only."""
        raise HostError(self.name, f"`{' '.join(argv)}` is not allowed in a read-only step")

    async def put(self, files: Files) -> frozenset[str]:
        """Raise HostError, because this host is read-only."""
        raise HostError(self.name, f"writing {', '.join(files)} is not allowed in a read-only step")

    async def differing(self, files: Files) -> frozenset[str]:
        """Return the paths of the files that differ on the wrapped host."""
        return await self._host.differing(files)

    def receive(self, argv: Sequence[str]) -> AsyncGenerator[bytes, None]:
        """Stream a command's output from the wrapped host."""
        return self._host.receive(argv)


class RecordingHost(ReadOnlyHost):
    """A host wrapper for `apply` that forwards all calls and reports every change to `record`."""

    def __init__(self, host: Host, record: Record) -> None:
        super().__init__(host)
        self._record = record

    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Record the command and then run it.

        Recording comes first, because a failed command may also change the host.
        """
        self._record(HostChange(self.name, kind_of(argv), " ".join(argv), reason))
        return await self._host.run(argv, reason=reason, stdin=stdin, timeout=timeout, ok=ok)

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Run the command without recording it as a change."""
        return await self._host.safeguard(argv, stdin=stdin, timeout=timeout, fresh=fresh)

    async def send(self, argv: Sequence[str], chunks: AsyncIterator[bytes], *, reason: str) -> None:
        """Record the command as a change and stream `chunks` to it."""
        self._record(HostChange(self.name, kind_of(argv), " ".join(argv), reason))
        await self._host.send(argv, chunks, reason=reason)

    def converse(self, argv: Sequence[str], requests: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
        self._record(HostChange(self.name, "command", shown(argv), "data is transferred"))
        return self._host.converse(argv, requests)

    async def put(self, files: Files) -> frozenset[str]:
        """Write the files that differ and record each one as a change."""
        changed = await self._host.put(files)
        for path in sorted(changed):
            self._record(HostChange(self.name, "file", path, "content, mode or owner differed"))
        return changed


class RememberingHost(ReadOnlyHost):
    """A read-only host wrapper that caches results, so that identical queries from several roles run only once.

    Call `close` to cancel pending queries.
    """

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self._asked: dict[tuple[tuple[str, ...], bytes | None], asyncio.Task[Result]] = {}
        self._compared: dict[tuple[tuple[str, File], ...], asyncio.Task[frozenset[str]]] = {}

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run the query, or return its cached result."""
        question = tuple(argv), stdin
        if question not in self._asked:
            asking = self._host.query(argv, stdin=stdin, timeout=timeout, ok=None)
            self._asked[question] = asyncio.ensure_future(asking)
        # Shield the task, because the first caller may be cancelled while others wait for the same result.
        result = await asyncio.shield(self._asked[question])
        if ok is not None and result.status not in ok:
            raise CommandError(self.name, argv, result.status, result.stderr, stdout=result.stdout)
        return result

    async def differing(self, files: Files) -> frozenset[str]:
        """Compare the files, or return the cached result of the same comparison."""
        question = tuple(sorted(files.items(), key=lambda item: item[0]))
        if question not in self._compared:
            self._compared[question] = asyncio.ensure_future(self._host.differing(files))
        return await asyncio.shield(self._compared[question])

    async def close(self) -> None:
        """Cancel all pending queries."""
        under_way = [*self._asked.values(), *self._compared.values()]
        for asking in under_way:
            asking.cancel()
        await asyncio.gather(*under_way, return_exceptions=True)


@asynccontextmanager
async def remembering(hosts: Mapping[str, Host]) -> AsyncIterator[dict[str, Host]]:
    """Wrap the hosts so that they cache query results, and cancel pending queries on exit."""
    once = {name: RememberingHost(host) for name, host in hosts.items()}
    try:
        yield {**once}
    finally:
        await asyncio.gather(*(host.close() for host in once.values()))
