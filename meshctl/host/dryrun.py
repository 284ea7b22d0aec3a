"""A host for dry runs, which executes queries but only records changes.

Roles cannot tell a dry run from a real run. A query that follows a recorded change sees the unchanged host and may
fail. Such a failure, like the exception `Unknowable`, only means that the result is unknown until the change is
applied.
"""

import asyncio
import difflib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from pathlib import PurePath
from typing import Any, TypeVar

from meshctl.errors import MeshctlError
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, File, Files, Host, HostChange, Record, Result, kind_of
from meshctl.host.wait import REST

T = TypeVar("T")

_SLOW = 3.0
"""The time in seconds after which the next batch starts even if the current batch has unfinished queries."""

_TURNS = 20
"""The number of event loop iterations that a role may need between receiving a result and issuing its next query."""


CLIENTS = frozenset({"ceph", "ceph-ask", "incus", "radosgw-admin", "rbd"})
"""The client programs that block while waiting for a daemon, which may not be set up yet."""


class Unknowable(MeshctlError):  # noqa: N818  (this is not a failure)
    """A dry run needs a result that is available only after the recorded changes have been applied."""


class BatchReader:
    """A scheduler that collects new queries while one batch is running, and sends them as the next batch.

    The number of round trips to a host then depends on the longest chain of dependent queries, not on the number of
    steps. All hosts share one scheduler, because a role often waits for the responses of all hosts before it sends its
    next query. With separate schedulers, a fast host would start its next batch without that query and would need an
    extra batch. The maximum wait for a batch is scaled for the slowest host in `hosts`.
    """

    def __init__(self, hosts: Iterable[Host] = ()) -> None:
        self._patience = _SLOW * max((host.slow for host in hosts), default=1.0)
        self._waiting: list[tuple[Callable[[], Awaitable[Any]], asyncio.Future[Any]]] = []
        self._running: asyncio.Task[None] | None = None
        self._asked = set[asyncio.Task[None]]()  # The event loop keeps only weak references to tasks.
        self.local = 0
        """The number of pending queries that need no cluster daemon, and can thus finish before the cluster exists."""

    async def read(self, ask: Callable[[], Awaitable[T]]) -> T:
        """Call `ask` as part of the next batch, and return its result or raise its exception."""
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._waiting.append((ask, future))
        if self._running is None:
            self._running = asyncio.create_task(self._run_batches())
        return await future

    async def _run_batches(self) -> None:
        while self._waiting:
            await self._gather()
            batch, self._waiting = self._waiting, []
            self._asked = {one for one in self._asked if not one.done()}
            if asked := {asyncio.create_task(_answer(ask, future)) for ask, future in batch if not future.done()}:
                self._asked |= asked
                await asyncio.wait(asked, timeout=self._patience)
            await self._gather()
        self._running = None

    async def _gather(self) -> None:
        """Yield to the event loop until several consecutive iterations add no new query."""
        quiet, count = 0, len(self._waiting)
        while quiet < _TURNS:
            await asyncio.sleep(0)
            quiet = quiet + 1 if len(self._waiting) == count else 0
            count = len(self._waiting)


class DirectReader(BatchReader):
    """A reader that runs every query immediately instead of batching it."""

    async def read(self, ask: Callable[[], Awaitable[T]]) -> T:
        """Call `ask` immediately and return its result."""
        return await ask()


async def _answer(ask: Callable[[], Awaitable[Any]], future: asyncio.Future[Any]) -> None:
    """Pass the result or exception of `ask` to the future, unless the future was cancelled."""
    try:
        answer = await ask()
        if not future.done():
            future.set_result(answer)
    except Exception as error:  # noqa: BLE001  (the caller handles it)
        if not future.done():
            future.set_exception(error)
    finally:
        future.cancel()  # If the query was cancelled, the caller must not wait for it.


class DryRunHost(Host):
    """A host wrapper that runs queries on the real host, but passes changes to `record` instead of applying them."""

    def __init__(self, host: Host, reader: BatchReader, record: Record) -> None:
        self.name = host.name
        self.slow = host.slow
        self._host = host
        self._reader = reader
        self._record = record

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run the query on the real host."""
        local = PurePath(argv[0]).name not in CLIENTS
        self._reader.local += local
        try:
            return await self._reader.read(lambda: self._host.query(argv, stdin=stdin, timeout=timeout, ok=ok))
        finally:
            self._reader.local -= local

    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Record the command without running it, and return a successful result with no output."""
        self._record(HostChange(self.name, kind_of(argv), " ".join(argv), reason))
        return Result(tuple(argv), 0, "", "")

    async def send(self, argv: Sequence[str], chunks: AsyncIterator[bytes], *, reason: str) -> None:
        """Record the command without reading its input."""
        await self.run(argv, reason=reason)

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Do nothing, because a dry run changes nothing and needs no safety measures such as rollback timers."""
        return None

    async def put(self, files: Files) -> frozenset[str]:
        """Record a diff for each file that would be written."""
        differing = await self.differing(files)
        paths = sorted(differing)
        diffs = await asyncio.gather(*(self._diff(path, files[path]) for path in paths))
        for path, diff in zip(paths, diffs, strict=True):
            self._record(HostChange(self.name, "file", path, "content, mode or owner differs", diff))
        return differing

    async def differing(self, files: Files) -> frozenset[str]:
        """Return the paths of the files that differ on the real host."""
        if not files:  # Waiting for a batch would delay the caller's next query by a round trip.
            return frozenset()
        return await self._reader.read(lambda: self._host.differing(files))

    async def until(
        self,
        what: str,
        probe: Callable[[], Awaitable[str]],
        *,
        timeout: float,  # noqa: ASYNC109  (contract of Host)
        every: float = 0.2,
        rest: float = REST,
    ) -> None:
        """Check the condition once, and raise Unknowable if it is not met.

        A dry run cannot know whether the recorded changes would satisfy the condition.
        """
        seen = await probe()
        if seen:
            raise Unknowable(f"{what} on {self.name}: {seen}")

    async def _diff(self, path: str, file: File) -> str:
        if file.secret:
            return f"(secret: {len(file.content)} bytes, not shown)"
        if b"\0" in file.content:
            return f"(binary: {len(file.content)} bytes, not shown)"
        old = await self.read(path)
        return unified(path, old, file.content.decode(errors="replace"))


def unified(path: str, old: str | None, new: str) -> str:
    """Return a unified diff in the style of `git diff`. A missing file is shown as /dev/null."""
    lines = difflib.unified_diff(
        (old or "").splitlines(keepends=True),
        new.splitlines(keepends=True),
        "/dev/null" if old is None else f"a{path}",
        f"b{path}",
    )
    return "".join(line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)
