"""Start the worker (`meshctl/backup/worker/`) on a host or on this machine, and call its tasks."""

import asyncio
import base64
import io
import itertools
import json
import os
import re
import zipfile
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import aclosing, asynccontextmanager
from dataclasses import asdict
from functools import cache
from pathlib import Path
from typing import Any

from meshctl.backup.archives.streams import LISTINGS
from meshctl.errors import HostError, MeshctlError
from meshctl.host import local
from meshctl.host.base import Host
from meshctl.reminders import waiting_for
from meshctl.services.apt.distributions import RESTIC

from .access import Access

_SOURCES = Path(__file__).parents[1] / "worker"
_PULSE, _STARTING, _ENDING = 10, 120, 15
FULL = r"no space left|\b507\b|quota exceeded|QuotaExceeded"
LOCKED = "already locked"
_ADVICE = {
    "is not installed|executable file not found": f"Run: apt-get install {' '.join(RESTIC)} rclone",
    "without Landlock": "Run this command as root, or omit the path to extract the whole disk.",
    FULL: "Free some space on the destination, or keep fewer backups with `meshctl repository prune`.",
    LOCKED: "Try again when that run of restic has ended. If it was killed, meshctl removes its lock after 30 minutes.",
    "invalid lock file": "If no other restic uses the repository, delete the files in its directory `locks`.",
    "Host key verification": "Name a file with the server's key from `ssh-keyscan` in the topology, as `known_hosts`.",
    r"Input/output error|does not match|verification failed|not found in": "If the destination can be reached, "
    "this data is damaged. Choose an earlier backup with --at. `meshctl backup --verify` names all that is affected.",
}

Listener = Callable[[Mapping[str, Any]], object]


class TaskError(HostError):
    """A task of the worker has failed."""

    def __init__(self, host: str, message: str) -> None:
        advice = (text for pattern, text in _ADVICE.items() if re.search(pattern, message))
        super().__init__(host, message, advice=next(advice, ""))


@cache
def _program() -> bytes:
    with zipfile.ZipFile(content := io.BytesIO(), "w") as packed:
        for source in _SOURCES.glob("*.py"):
            packed.writestr(f"worker/{source.name}", source.read_bytes())
    return base64.b64encode(content.getvalue())


def _command(*, on_host: bool) -> list[str]:
    python = ["/usr/bin/python3", "-IB", "-c", (_SOURCES / "loader.py").read_text()]
    if on_host:  # As a slave, the namespace does not keep the disk of an instance mounted after that has stopped.
        return ["env", "TMPDIR=/run", f"MESHCTL_CACHE={LISTINGS}", "unshare", "--mount", "--propagation=slave", *python]
    directory = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "meshctl/backup")
    return ["env", f"MESHCTL_CACHE={directory}", f"PATH={os.environ.get('PATH', '')}:/usr/sbin:/sbin", *python]


class Worker:
    """A running worker. Once `failure` is set, every call raises it.

    With `keeps_owner`, what root writes in a directory is given to the repository's owner, which takes a listing.
    """

    def __init__(self, host: Host | None, access: Access, *, keeps_owner: bool = False) -> None:
        self._keeps_owner = keeps_owner
        self.name, self.access = host.name if host else local.NAME, access
        self.failure: MeshctlError | None = None
        self._host, self._numbers = host, itertools.count()
        self._requests: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._pending: dict[int, tuple[asyncio.Future[Any], Listener]] = {}

    @asynccontextmanager
    async def running(self) -> AsyncIterator["Worker"]:
        """Run the worker for the duration of the block. Its unfinished tasks are then interrupted."""
        ready, converse = self._send(next(self._numbers), _program(), bool), (self._host or local).converse
        reading = asyncio.create_task(self._read(converse(_command(on_host=bool(self._host)), self._lines())))
        try:
            if not (await asyncio.wait([ready], timeout=self.patience(_STARTING)))[0]:
                raise HostError(self.name, "the program that runs restic does not start")
            ready.result()
            yield self
        finally:
            self._requests.put_nowait(None)
            await asyncio.wait([reading], timeout=_ENDING)
            reading.cancel()

    def patience(self, seconds: int) -> int:
        return int(self._host.patience(seconds)) if self._host else seconds

    async def call(self, task: str, listen: Listener = bool, access: Access | None = None, /, **arguments: Any) -> Any:
        """Return the result of a task, which ends by itself if it makes no progress. Raises TaskError if it fails."""
        if self.failure:
            raise self.failure
        number = next(self._numbers)
        request = {"number": number, "task": task, "access": asdict(access or self.access), "arguments": arguments}
        request["keeps_owner"] = self._keeps_owner
        last_error = ""

        def receive(event: Mapping[str, Any]) -> None:
            nonlocal last_error
            if "last_error" in event:
                last_error = f"last error: {event['last_error']}"
            else:
                listen(event)

        with waiting_for(f"restic on {self.name}", lambda: last_error):
            return await self._send(number, json.dumps(request).encode(), receive)

    async def restic(self, *words: str, access: Access | None = None, **options: int) -> bytes:
        """Return the output of a restic command."""
        return base64.b64decode(await self.call("command", bool, access, words=words, **options))

    async def store(self, tags: list[str], name: str, content: bytes, access: Access | None = None) -> Any:
        """Write a snapshot that has one small file."""
        encoded = base64.b64encode(content).decode()
        return await self.call("store_file", bool, access, tags=tags, name=name, content=encoded)

    def _send(self, number: int, line: bytes, listen: Listener) -> "asyncio.Future[Any]":
        self._pending[number] = asyncio.get_running_loop().create_future(), listen
        self._requests.put_nowait(line)
        return self._pending[number][0]

    async def _lines(self) -> AsyncIterator[bytes]:
        while True:
            try:
                async with asyncio.timeout(_PULSE):
                    line = await self._requests.get()
            except TimeoutError:
                line = b""
            if line is None:
                return
            yield line + b"\n"

    async def _read(self, output: AsyncGenerator[bytes, None]) -> None:
        rest = bytearray()
        try:
            async with aclosing(output):
                async for chunk in output:
                    rest += chunk
                    *lines, rest = rest.split(b"\n") if b"\n" in chunk else [rest]
                    for number, _, event in (line.partition(b" ") for line in lines):
                        if number.isdigit() and int(number) in self._pending:
                            self._dispatch(int(number), json.loads(event))
        except MeshctlError as error:
            self.failure = error
        finally:
            self.failure = self.failure or HostError(self.name, "the program that runs restic has ended")
            for future in (future for future, _ in self._pending.values() if not future.done()):
                future.set_exception(self.failure)

    def _dispatch(self, number: int, event: Mapping[str, Any]) -> None:
        future, listen = self._pending[number]
        if future.done():
            del self._pending[number]
        elif "result" in event:
            future.set_result(event["result"])
        elif "error" in event:
            future.set_exception(TaskError(self.name, event["error"]))
        else:
            try:
                listen(event)
            except OSError as error:
                future.set_exception(error)
