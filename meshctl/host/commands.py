"""Execution of commands as root on a host, either singly or as a batch of queries.

Queries that are issued in the same iteration of the event loop share one SSH channel. Each result is delivered as soon
as it is ready.
"""

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from meshctl.errors import CommandError, CommandTimeout, ConnectionLost, HostError, shown
from meshctl.host import batch, quoting
from meshctl.host.channel import Channels, lost
from meshctl.host.merging import merged

CHANNELS = 4
"""The maximum number of concurrent channels on one SSH connection.

sshd allows 10 sessions (MaxSessions), but it keeps counting a closed session for a short time. With a higher value
here, sshd would therefore refuse some channels.
"""

RUNNING = 3
"""The number of SSH channels for commands that change the host.

The remaining channel is reserved for queries, so that a long installation cannot block them.
"""

GRACE = 10.0
"""The extra time in seconds that the host gets to terminate a command that has timed out."""

_NOT_FOUND = 127
"""The shell's exit status for "command not found"."""


class Commands:
    """A runner for commands on one SSH connection. Acquire the semaphore `slots` before using a channel."""

    def __init__(self, channels: Channels, *, sudo: bool, grace: float = GRACE, slow: float = 1) -> None:
        self.channels = channels
        self.grace = grace
        self.one_line = partial(quoting.one_line, sudo=sudo, slow=slow)
        self.slots = asyncio.Semaphore(CHANNELS)
        self.change_slots = asyncio.Semaphore(RUNNING)

    async def execute(
        self, argv: Sequence[str], stdin: bytes, seconds: float, before: Sequence[str] = ()
    ) -> batch.Answer:
        """Run one command. The optional argument `before` is a wrapper command to put in front of it.

        Raises CommandTimeout after `seconds`, ConnectionLost if the connection drops, and HostError if sshd refuses the
        channel.
        """
        line = self.one_line(argv, seconds, before=before)
        began = time.monotonic()
        try:
            async with asyncio.timeout(seconds + self.grace):
                ended = await self.channels.execute(quoting.ONE_COMMAND, line + stdin, f"`{shown(argv)}`")
        except TimeoutError:
            raise CommandTimeout(self.channels.host, argv, seconds) from None
        if ended.status in batch.TIMED_OUT and time.monotonic() - began >= seconds:
            raise CommandTimeout(self.channels.host, argv, seconds)
        return batch.Answer(ended.status, ended.stdout, ended.stderr)


@dataclass(eq=False, slots=True)
class _Pending:
    """A query that is waiting for its result."""

    question: batch.Question
    alone: bool
    """Whether the query must not be merged with other queries."""
    since: float = 0.0
    _answers: list[asyncio.Future[batch.Answer]] = field(default_factory=list)
    """One future for each caller, so that cancelling one caller does not affect the others."""

    @property
    def argv(self) -> tuple[str, ...]:
        return self.question.argv

    @property
    def seconds(self) -> float:
        return self.question.seconds

    @property
    def what(self) -> str:
        return f"`{shown(self.argv)}`"

    @property
    def awaited(self) -> list[asyncio.Future[batch.Answer]]:
        return [future for future in self._answers if not future.done()]

    def answer(self) -> asyncio.Future[batch.Answer]:
        self._answers.append(asyncio.get_running_loop().create_future())
        return self._answers[-1]

    def settle(self, answer: batch.Answer) -> None:
        for future in self.awaited:
            future.set_result(answer)

    def fail(self, error: HostError) -> None:
        for future in self.awaited:
            future.set_exception(error)


class Queries:
    """A queue that sends the queries for one host in batches. Call `close` to abort pending queries."""

    def __init__(self, commands: Commands) -> None:
        self._commands = commands
        self._name = commands.channels.host
        self._pending: list[_Pending] = []
        self._asked = 0
        self._gathering = False
        self._batches: set[asyncio.Task[None]] = set()

    async def ask(self, argv: Sequence[str], seconds: float, stdin: bytes | None = None) -> batch.Answer:
        """Run a query and return its result for any exit status. Raises the same errors as `Commands.execute`."""
        quoting.join(argv)  # Reject an invalid command here, so that it does not fail the whole batch.
        question = batch.Question(tuple(argv), seconds, stdin or b"")
        pending = self._join(question) or self._add(question)
        answer = await self._await(pending)
        if answer.status and pending.question != question:  # A merged query failed, so retry this part separately.
            return await self._await(self._add(question, alone=True))
        return answer

    async def close(self) -> None:
        """Abort all pending queries with ConnectionLost."""
        for task in self._batches:
            task.cancel()
        await asyncio.gather(*self._batches, return_exceptions=True)

    def _join(self, question: batch.Question) -> _Pending | None:
        """Merge a query into a compatible unsent query and return that query, or None if there is none."""
        for pending in self._pending:
            if not pending.alone and (both := merged(pending.question, question)):
                pending.question = both
                return pending
        return None

    def _add(self, question: batch.Question, *, alone: bool = False) -> _Pending:
        self._pending.append(_Pending(question, alone))
        return self._pending[-1]

    def _await(self, pending: _Pending) -> asyncio.Future[batch.Answer]:
        self._asked += 1
        self._start_batch()
        return pending.answer()

    def _start_batch(self) -> None:
        if self._gathering or not self._pending:
            return
        self._gathering = True
        task = asyncio.create_task(self._batch(), name=f"queries on {self._name}")
        self._batches.add(task)
        task.add_done_callback(self._batches.discard)

    async def _batch(self) -> None:
        taken: list[_Pending] = []
        try:
            await self._gather()
            async with self._commands.slots:
                taken = self._take()
                if taken:
                    await self._send(taken)
        except asyncio.CancelledError:  # close() cancelled the batch.
            taken = taken or self._take()
            raise
        finally:
            for pending in taken:
                pending.fail(lost(self._name, pending.what))

    async def _gather(self) -> None:
        """Yield to the event loop until an iteration adds no new query."""
        count = -1
        while self._asked > count:
            count = self._asked
            await asyncio.sleep(0)

    def _take(self) -> list[_Pending]:
        self._gathering = False
        taken, self._pending = self._pending[: batch.LIMIT], self._pending[batch.LIMIT :]
        self._start_batch()
        return [pending for pending in taken if pending.awaited]

    async def _send(self, taken: Sequence[_Pending]) -> None:
        """Send the queries to the host and deliver their results."""
        if len(taken) == 1:
            await self._send_one(taken[0])
        else:
            await self._send_batch(taken)

    async def _send_one(self, pending: _Pending) -> None:
        try:
            answer = await self._commands.execute(pending.argv, pending.question.stdin, pending.seconds)
        except HostError as error:
            pending.fail(error)
        else:
            pending.settle(answer)

    async def _send_batch(self, taken: Sequence[_Pending]) -> None:
        loop, grace = asyncio.get_running_loop(), self._commands.grace
        since = time.monotonic()
        for pending in taken:
            pending.since = since
        timers = [loop.call_later(pending.seconds + grace, self._expire, pending) for pending in taken]
        try:
            async with asyncio.timeout(max(pending.seconds for pending in taken) + grace):
                await self._carry(taken)
        except TimeoutError:
            for pending in taken:
                self._expire(pending)
        finally:
            for timer in timers:
                timer.cancel()

    async def _carry(self, taken: Sequence[_Pending]) -> None:
        reader = batch.Reader(lambda number, answer: self._deliver(taken[number], answer))
        script = batch.script([pending.question for pending in taken])
        request = self._commands.one_line(batch.PERL, None) + script
        try:
            ended = await self._commands.channels.execute(quoting.ONE_COMMAND, request, "queries", on_data=reader.feed)
        except ConnectionLost:
            return  # The caller fails each unanswered query with an error that names its command.
        except batch.FramingError as error:
            self._refuse(taken, str(error), "A login script on the host prints text in non-interactive sessions.")
        except HostError as error:
            self._refuse(taken, error.message, error.advice)
        else:
            stderr = ended.stderr.decode(errors="replace") or "the host returned no result"
            for pending in taken:
                if ended.status == _NOT_FOUND:  # Perl is missing, but preflight must still identify the system.
                    await self._send_one(pending)
                pending.fail(CommandError(self._name, pending.argv, ended.status, stderr))

    def _refuse(self, taken: Sequence[_Pending], message: str, advice: str) -> None:
        for pending in taken:
            pending.fail(HostError(self._name, f"{pending.what}: {message}", advice=advice))

    def _deliver(self, pending: _Pending, answer: batch.Answer) -> None:
        if answer.status in batch.TIMED_OUT and time.monotonic() - pending.since >= pending.seconds:
            self._expire(pending)
        else:
            pending.settle(answer)

    def _expire(self, pending: _Pending) -> None:
        pending.fail(CommandTimeout(self._name, pending.argv, pending.seconds))
