"""A host as one part of a run may use it: no change allowed, every change recorded, or every question asked once."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager

from meshctl.errors import CommandError, HostError
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, File, Files, Host, HostChange, Record, Result, kind_of


class ReadOnlyHost(Host):
    """For gates: a change is a bug in the role and is refused."""

    def __init__(self, host: Host) -> None:
        self.name = host.name
        self.slow = host.slow
        self._host = host

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Pass on; see Host."""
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
        """Refuse: looking must not change anything."""
        raise HostError(self.name, f"`{' '.join(argv)}` was asked for while only looking was allowed")

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Refuse: what doesn't change anything needs no safety net."""
        raise HostError(self.name, f"`{' '.join(argv)}` was asked for while only looking was allowed")

    async def put(self, files: Files) -> frozenset[str]:
        """Refuse: looking must not change anything."""
        raise HostError(self.name, f"writing {', '.join(files)} was asked for while only looking was allowed")

    async def differing(self, files: Files) -> frozenset[str]:
        """Pass on; see Host."""
        return await self._host.differing(files)

    def receive(self, argv: Sequence[str]) -> AsyncGenerator[bytes, None]:
        """Pass on; see Host."""
        return self._host.receive(argv)


class RecordingHost(ReadOnlyHost):
    """For `apply`: passes everything on and tells `record` about every change."""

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
        """Pass on and record; recorded first, because a command that fails may have changed something, too."""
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
        """Pass on; no change."""
        return await self._host.safeguard(argv, stdin=stdin, timeout=timeout, fresh=fresh)

    async def send(self, argv: Sequence[str], chunks: AsyncIterator[bytes], *, reason: str) -> None:
        """Pass on and record."""
        self._record(HostChange(self.name, kind_of(argv), " ".join(argv), reason))
        await self._host.send(argv, chunks, reason=reason)

    async def put(self, files: Files) -> frozenset[str]:
        """Pass on and record what was written."""
        changed = await self._host.put(files)
        for path in sorted(changed):
            self._record(HostChange(self.name, "file", path, "content, mode or owner differed"))
        return changed


class RememberingHost(ReadOnlyHost):
    """For a look at many layers while nothing is changed: a repeated query gets what the first one got.

    Close it, or questions under way go on.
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
        """Ask, or remember; see Host."""
        question = tuple(argv), stdin
        if question not in self._asked:
            asking = self._host.query(argv, stdin=stdin, timeout=timeout, ok=None)
            self._asked[question] = asyncio.ensure_future(asking)
        # Shielded: who asked first may be cancelled while others wait for the same answer.
        result = await asyncio.shield(self._asked[question])
        if ok is not None and result.status not in ok:
            raise CommandError(self.name, argv, result.status, result.stderr, stdout=result.stdout)
        return result

    async def differing(self, files: Files) -> frozenset[str]:
        """Look, or remember; see Host."""
        question = tuple(sorted(files.items(), key=lambda item: item[0]))
        if question not in self._compared:
            self._compared[question] = asyncio.ensure_future(self._host.differing(files))
        return await asyncio.shield(self._compared[question])

    async def close(self) -> None:
        """Cancel what is still being asked."""
        under_way = [*self._asked.values(), *self._compared.values()]
        for asking in under_way:
            asking.cancel()
        await asyncio.gather(*under_way, return_exceptions=True)


@asynccontextmanager
async def remembering(hosts: Mapping[str, Host]) -> AsyncIterator[dict[str, Host]]:
    """These hosts, each asked every question once; what is still being asked at the end is cancelled."""
    once = {name: RememberingHost(host) for name, host in hosts.items()}
    try:
        yield {**once}
    finally:
        await asyncio.gather(*(host.close() for host in once.values()))
