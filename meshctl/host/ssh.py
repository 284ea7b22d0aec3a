"""The implementation of `Host` that runs commands over one SSH connection.

Read-only commands are sent in batches that share an SSH channel. Each command that modifies the host runs in its own
channel.
"""

import asyncio
import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, suppress
from functools import partial
from types import TracebackType
from typing import Protocol, Self

import asyncssh

from meshctl.errors import CommandError, HostError, without_sudo_warnings
from meshctl.host import batch, filing, quoting, streams
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, Files, Host, Result
from meshctl.host.channel import Channels, Dialogue
from meshctl.host.commands import GRACE, Commands, Queries
from meshctl.host.managed import same_but_for_comments
from meshctl.reminders import waiting_for

SLOWEST_LINK = 200_000.0
"""The lowest expected transfer rate in bytes per second, used to extend the timeout for large files."""

Dial = Callable[[float | None], Awaitable[asyncssh.SSHClientConnection]]
"""A function that opens a new connection. Its argument is a timeout in seconds, or None for `ssh.connect_timeout`."""


class Guard(Protocol):
    """The interface for checking that a command may modify a host. The lock in `hostlock.py` implements it."""

    @property
    def lapsed(self) -> bool:
        """Whether the run has lost the permission because the host did not hear from it."""

    async def admit(self) -> tuple[str, ...]:
        """Return a command prefix that checks on the host whether this meshctl run may modify the host.

        Raise an error if the run is already known to have lost that permission.
        """

    def judge(self, answer: batch.Answer) -> None:
        """Raise an error if the result shows that the prefix from `admit` refused to start the command."""


class SshHost(Host):
    """A host that is reached over SSH. Close it after use, or use it as an async context manager.

    Instances are created by `meshctl.host.connect`. The parameter `usual` is the timeout in seconds that replaces the
    default RUN_TIMEOUT. The parameter `slow` is a multiplier for all other timeouts.
    """

    def __init__(
        self,
        name: str,
        connection: asyncssh.SSHClientConnection,
        dial: Dial,
        *,
        sudo: bool,
        grace: float = GRACE,
        usual: float = RUN_TIMEOUT,
        slow: float = 1.0,
    ) -> None:
        self.name = name
        self.slow = slow
        self.guard: Guard | None = None
        self._usual = usual
        self._again = partial(SshHost, name, dial=dial, sudo=sudo, grace=grace, usual=usual, slow=slow)
        self._dial = dial
        self._channels = Channels(name, connection)
        self._commands = Commands(self._channels, sudo=sudo, grace=grace, slow=slow)
        self._queries = Queries(self._commands)
        self._putting = asyncio.Lock()  # `put` removes leftover staging directories, so calls must not overlap.
        self._reconnecting = asyncio.Lock()

    @property
    def round_trips(self) -> int:
        """The number of SSH channels opened so far, including those of earlier connections."""
        return self._channels.opened

    @property
    def connected(self) -> bool:
        """Whether the connection is still considered open. A dead peer is detected within 8 seconds."""
        return not self._channels.connection.is_closed()

    @property
    def cut_off(self) -> bool:
        """Whether the connection is closed, or was silent for so long that the run has lost the host's lock."""
        return not self.connected or (self.guard is not None and self.guard.lapsed)

    async def open_connection(
        self, address: str, port: int
    ) -> tuple[asyncssh.SSHReader[bytes], asyncssh.SSHWriter[bytes]]:
        """Let the host's sshd open a TCP connection, as for `ssh -W`. Raises ConnectionError if it does not."""
        try:
            return await self._channels.connection.open_connection(address, port)
        except asyncssh.Error as error:
            raise ConnectionError(error.reason) from error

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run a read-only command as part of the next batch."""
        return self._judge(argv, await self._queries.ask(argv, timeout * self.slow, stdin), ok)

    async def safeguard(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        fresh: float | None = None,
    ) -> Result | None:
        """Run a command that meshctl does not report as a change to the host (see `Host.safeguard`).

        If `fresh` is set, the command runs over a new connection. If the old connection was lost, the new connection
        replaces it. Otherwise, the new connection is closed afterwards.
        """
        if fresh is None:
            return await self.run(argv, reason="safety net", stdin=stdin, timeout=timeout)
        connection = await self._dial(fresh)
        other = self._again(connection)
        try:
            return await other.run(argv, reason="safety net", stdin=stdin, timeout=timeout)
        finally:
            if self.connected:
                await other.close()
            else:
                self._channels.connection = connection

    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109  (contract of Host)
        ok: Collection[int] | None = (0,),
    ) -> Result:
        """Run a command that may change the host.

        If the call is cancelled, the remote command keeps running until it exits or times out.
        """
        seconds = self._usual if timeout == RUN_TIMEOUT else timeout * self.slow
        with waiting_for(f"{argv[0]} on {self.name}", lambda: reason, timeout=seconds):
            return self._judge(argv, await self._change(argv, stdin or b"", seconds), ok)

    def receive(self, argv: Sequence[str]) -> AsyncGenerator[bytes, None]:
        """Stream the output of a command."""
        return self.converse(argv, None)

    async def converse(self, argv: Sequence[str], requests: AsyncIterator[bytes] | None) -> AsyncGenerator[bytes, None]:
        commands = self._commands
        async with commands.change_slots, commands.slots, aclosing(streams.receive(commands, argv, requests)) as chunks:
            async for chunk in chunks:
                yield chunk

    async def send(self, argv: Sequence[str], chunks: AsyncIterator[bytes], *, reason: str) -> None:
        """Run a command, streaming `chunks` to its standard input."""
        del reason  # Only the recording wrappers use the reason.
        async with self._commands.change_slots, self._commands.slots:
            guard = self.guard
            answer = await streams.send(self._commands, argv, chunks, await guard.admit() if guard else ())
        if guard:
            guard.judge(answer)
        self._judge(argv, answer, (0,))

    async def put(self, files: Files) -> frozenset[str]:
        """Write the files that differ, verify them, and return their paths.

        Raises CommandError if writing fails, for example because the owner does not exist, and HostError if a file
        still differs afterwards.
        """
        async with self._putting:
            differing = await self.differing(files)
            if differing:
                await self._store({path: file for path, file in files.items() if path in differing})
        return differing

    async def differing(self, files: Files) -> frozenset[str]:
        """Return the paths that `put` would write."""
        for path in files:
            filing.check_path(path)
        if not files:
            return frozenset()
        seen = filing.parse_look((await self._queries.ask(filing.look(files), QUERY_TIMEOUT * self.slow)).stdout)
        different = filing.differing(files, seen)
        return frozenset(different) - await self._reworded(files, filing.comparable(files, seen, different))

    async def _reworded(self, files: Files, paths: Collection[str]) -> frozenset[str]:
        there = await asyncio.gather(*(self.read(path) for path in paths))
        return frozenset(
            path
            for path, content in zip(paths, there, strict=True)
            if same_but_for_comments(path, (content or "").encode(), files[path].content)
        )

    async def talk(self, argv: Sequence[str], what: str, on_data: Callable[[bytes], None]) -> Dialogue:
        """Start a long-running command on an additional channel, and pass its output to `on_data`."""
        dialogue = await self._channels.talk(quoting.ONE_COMMAND, what, on_data)
        dialogue.write(self._commands.one_line(argv, None))
        return dialogue

    async def reconnect(self, *, seconds: float | None = None) -> None:
        """Replace the connection, for example after a reboot, retrying for `seconds` (default: connect_timeout).

        Raises the same errors as `connect`, and can be called again after a failure. Concurrent calls open only one
        connection.
        """
        before = self._channels.connection
        async with self._reconnecting:
            if self._channels.connection is not before:
                return
            await self.close()
            self._channels.connection = await self._dial(seconds)

    async def close(self) -> None:
        """Close the connection. Pending commands fail with ConnectionLost."""
        await self._queries.close()
        connection = self._channels.connection
        connection.close()
        with suppress(TimeoutError):
            async with asyncio.timeout(2):
                await connection.wait_closed()
                return
        connection.abort()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    # Commands that modify the host

    async def _change(self, argv: Sequence[str], stdin: bytes, seconds: float) -> batch.Answer:
        async with self._commands.change_slots, self._commands.slots:
            guard = self.guard
            if guard is None:
                return await self._commands.execute(argv, stdin, seconds)
            answer = await self._commands.execute(argv, stdin, seconds, await guard.admit())
            guard.judge(answer)
            return answer

    async def _store(self, files: Files) -> None:
        token = secrets.token_hex(4)
        stream = filing.archive(files, token)
        seconds = self._usual + len(stream) / SLOWEST_LINK
        answer = await self._change(filing.store(files, token), stream, seconds)
        stderr = answer.stderr.decode(errors="replace")
        if answer.status != 0:
            raise CommandError(self.name, ("put", *files), answer.status, stderr, advice=filing.advice(stderr))
        seen = filing.parse_look(answer.stdout)
        wrong = filing.differing(files, seen)
        if wrong:
            raise HostError(
                self.name,
                filing.still_different(files, seen, wrong),
                advice="Find the program on the host that changes these files right after meshctl writes them.",
            )

    def _judge(self, argv: Sequence[str], answer: batch.Answer, ok: Collection[int] | None) -> Result:
        out, err = answer.stdout.decode(errors="replace"), without_sudo_warnings(answer.stderr.decode(errors="replace"))
        if ok is not None and answer.status not in ok:
            raise CommandError(self.name, argv, answer.status, err, stdout=out)
        return Result(tuple(argv), answer.status, out, err)
