"""A host that answers queries and records the rest: what roles do on it is the plan.

No role asks whether a run is dry. What a role asks after a change that was only recorded gets the answer of the
unchanged host, or no answer; `Unknowable` and the errors that follow from it mean "not before the change is made".
"""

import asyncio
import difflib
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from pathlib import PurePath
from typing import Any, TypeVar

from meshctl.errors import MeshctlError
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, File, Files, Host, HostChange, Record, Result, kind_of
from meshctl.host.wait import REST

T = TypeVar("T")

_SLOW = 3.0
"""Seconds after which nobody waits any longer for the other questions of his batch."""

_TURNS = 20
"""Of the event loop, from an answer to the next question: gather, a wrapper or two, and the role's own coroutines."""


CLIENTS = frozenset({"ceph", "ceph-ask", "incus", "radosgw-admin", "rbd"})
"""Programs that wait for daemons, which may be what is to be made."""


class Unknowable(MeshctlError):  # noqa: N818  (not a fault: the answer lies behind a change)
    """Something that can only be known once the recorded changes have been made."""


class BatchReader:
    """Reads in batches: while one is on its way, later reads wait and then travel together as the next.

    Many steps that look at many hosts at the same time cost each host as many round trips as the longest of their
    chains of questions, not as many as there are steps. One reader for all hosts: a chain often goes on only when all
    of them have answered (every `prepare` does), and on hosts that had gone ahead its next question would be a batch of
    its own. The slowest of `hosts` says how long a batch is waited for.
    """

    def __init__(self, hosts: Iterable[Host] = ()) -> None:
        self._patience = _SLOW * max((host.slow for host in hosts), default=1.0)
        self._waiting: list[tuple[Callable[[], Awaitable[Any]], asyncio.Future[Any]]] = []
        self._running: asyncio.Task[None] | None = None
        self._asked = set[asyncio.Task[None]]()  # the event loop alone would let go of them
        self.local = 0
        """Questions under way that a host answers by itself, however long that takes."""

    async def read(self, ask: Callable[[], Awaitable[T]]) -> T:
        """Ask in the next batch; returns or raises what `ask` does."""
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
        """Let everyone who was just answered ask on: until a few turns of the event loop bring no new question."""
        quiet, count = 0, len(self._waiting)
        while quiet < _TURNS:
            await asyncio.sleep(0)
            quiet = quiet + 1 if len(self._waiting) == count else 0
            count = len(self._waiting)


class DirectReader(BatchReader):
    """No batches: every question is asked the moment it arises."""

    async def read(self, ask: Callable[[], Awaitable[T]]) -> T:
        """Ask."""
        return await ask()


async def _answer(ask: Callable[[], Awaitable[Any]], future: asyncio.Future[Any]) -> None:
    """Hand on what a question returns or raises, unless whoever asked was cancelled meanwhile."""
    try:
        answer = await ask()
        if not future.done():
            future.set_result(answer)
    except Exception as error:  # noqa: BLE001  (it is for whoever asked)
        if not future.done():
            future.set_exception(error)
    finally:
        future.cancel()  # where the question was cancelled, so that nobody waits for its answer


class DryRunHost(Host):
    """Reads from `host` through `reader`; tells `record` what would be changed."""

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
        """Ask the real host; see Host."""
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
        """Record the command and claim that it went well and printed nothing."""
        self._record(HostChange(self.name, kind_of(argv), " ".join(argv), reason))
        return Result(tuple(argv), 0, "", "")

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Nothing: there is nothing to be safe from."""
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
        """Ask the real host; see Host."""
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
        """Look once: whether a change would make true what does not hold yet can't be known. Raises Unknowable."""
        seen = await probe()
        if seen:
            raise Unknowable(f"{what} on {self.name}: {seen}")

    async def _diff(self, path: str, file: File) -> str:
        if file.secret:
            return f"(secret: {len(file.content)} bytes, not shown)"
        old = await self.read(path)
        return unified(path, old, file.content.decode(errors="replace"))


def unified(path: str, old: str | None, new: str) -> str:
    """A unified diff as `git diff` shows it; a missing file is /dev/null."""
    lines = difflib.unified_diff(
        (old or "").splitlines(keepends=True),
        new.splitlines(keepends=True),
        "/dev/null" if old is None else f"a{path}",
        f"b{path}",
    )
    return "".join(line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)
