"""The client side of a host's lock. A process on the host holds the lock while it receives heartbeats."""

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Self

from meshctl.errors import HostError, LockedError, LostLockError
from meshctl.host import batch, lockscripts
from meshctl.host.channel import Dialogue, lost
from meshctl.host.holder import Holder
from meshctl.host.ssh import SshHost
from meshctl.reminders import waiting_for


@dataclass(frozen=True, slots=True)
class Limits:
    """The lock's directory and its timeouts in seconds.

    The `silence` timeout is shorter than the `host` timeout. If heartbeats are lost, meshctl therefore stops changing
    the host before the host releases the lock.
    """

    folder: str = lockscripts.FOLDER
    beat: float = 2.0
    """The interval between heartbeats."""
    silence: float = 8.0
    """The time for which meshctl may keep changing the host, counted from sending the last acknowledged heartbeat."""
    host: float = 10.0
    """The time without a heartbeat after which the host releases the lock."""
    settle: float = 60.0
    """The time allowed for the lock script to respond and for the previous run's commands to finish."""
    own_commands: float = 3600.0
    """The time for which a run that was cut off waits for its own commands. Most of them time out earlier."""

    def slower(self, times: float) -> Self:
        """Return a copy with the timeouts multiplied by `times` (`timeouts.slow`)."""
        return replace(
            self,
            silence=self.silence * times,
            host=self.host * times,
            settle=self.settle * times,
            own_commands=self.own_commands * times,
        )


class HostLock:
    """The lock of one host. Between `take()` and `release()`, every change first checks that the lock is still held.

    The constructor takes three callbacks. `on_revoked` is called when somebody takes the lock away. The callback
    `again` reacquires the lock after a reconnection, or raises an error. The callback `say` shows the operator why
    acquiring the lock is delayed. A lock replaces an earlier one of the same `series`.
    """

    def __init__(
        self,
        host: SshHost,
        holder: Holder,
        limits: Limits,
        *,
        series: str,
        on_revoked: Callable[[LostLockError], None],
        again: Callable[["HostLock"], Awaitable["HostLock"]],
        say: Callable[[str], None],
    ) -> None:
        self.host = host
        self._holder = holder
        self._limits = limits.slower(host.slow)
        self._on_revoked = on_revoked
        self._again = again
        self._say = say
        self.epoch = f"{series}-{secrets.token_hex(8)}"
        self.before = lockscripts.guard(limits.folder, self.epoch)
        self._buffer = b""
        self._held: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waits_for = ""
        self._sent: dict[int, float] = {}
        self._answered = 0.0
        self._lost: str | None = None
        self._taken_away = False
        self._expired = False
        self._dialogue: Dialogue | None = None
        self._pulse: asyncio.Task[None] | None = None

    @property
    def held(self) -> bool:
        """Whether the lock was acquired and is not known to be lost."""
        return self._lost is None and self.host.guard is self

    @property
    def lapsed(self) -> bool:
        """Whether the lock was lost because its connection was silent or closed, and nobody has taken it away."""
        return self._lost is not None and not self._taken_away

    async def take(self, *, unbroken: bool = False) -> None:
        """Acquire the lock. With `unbroken`, raise LostLockError if another run has held it since this series did.

        If another run holds the lock, raises a LockedError that names that run. Other errors are those of `Host.run`.
        """
        limits = self._limits
        script = lockscripts.hold(limits.folder, self.epoch, limits.host, self._holder, unbroken=unbroken)
        self._dialogue = await self.host.talk(script, "lock acquisition", self._hear)
        self._pulse = asyncio.create_task(self._beat(self._dialogue), name=f"heartbeat of {self.host.name}")
        seconds = limits.settle
        await asyncio.wait({self._held}, timeout=seconds)
        if unbroken and self._waits_for:
            seconds = limits.own_commands
            with waiting_for(f"a command on {self.host.name}", lambda: self._waits_for, timeout=seconds):
                await asyncio.wait({self._held}, timeout=seconds)
        if not self._held.done():
            raise self._late(seconds)
        self._held.result()
        self.host.guard = self

    def expect_end(self) -> None:
        """Stop reporting the loss of the lock, for example because the host is about to go down on purpose.

        The host accepts changes until the lock ends.
        """
        self._on_revoked = lambda _error: None

    async def release(self, *, returning: bool = False) -> None:
        """Release the lock. If the run is `returning`, the host remembers that this series was the last to hold it.

        If the lock was lost earlier, changes stay blocked, so pending tasks cannot alter the host.
        """
        self.expect_end()
        if self.held:
            self.host.guard = None
        if self._pulse:
            self._pulse.cancel()
            await asyncio.wait({self._pulse})
        if self._dialogue:
            if not returning:
                self._dialogue.write(lockscripts.GOODBYE)
            await self._dialogue.end(2)
        if self._held.done() and not self._held.cancelled():
            self._held.exception()  # Retrieve a late refusal, so that asyncio does not log it.

    async def admit(self) -> tuple[str, ...]:
        """Return the command prefix that checks the lock on the host, or raise LostLockError if the lock is lost."""
        if self._lost is None:
            return self.before
        reconnected = self.host.connected and self._dialogue is not None and self._dialogue.closed.done()
        if self._taken_away or self._expired or not reconnected:
            raise self.error()
        return await (await self._again(self)).admit()

    def judge(self, answer: batch.Answer) -> None:
        """Raise LostLockError if the result shows that the host rejected the command because the lock was lost."""
        now = lockscripts.lost(answer.status, answer.stderr)
        if now is None:
            return
        if now or self._lost is None:
            self._lose(f"it is now held by {now}" if now else _BROKEN, taken_away=True)
        raise self.error()

    # Messages from the lock script

    def _hear(self, data: bytes) -> None:
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for line in lines:
            words = line.decode(errors="replace")
            if words.startswith(lockscripts.SAYS):
                self._understand(*words.removeprefix(lockscripts.SAYS).partition(" ")[::2])

    def _understand(self, word: str, rest: str) -> None:
        if word == "beat":
            self._answer(int(rest.rsplit(maxsplit=1)[-1]))
        elif word == "over":
            self._expired = rest == "expired"
            self._lose(_REASONS.get(rest, rest), taken_away=not self._expired)
        elif word == "waits":
            self._waits_for = rest.strip() or "a command"
            self._say(f"{self.host.name}: a command from an earlier run is still running: {self._waits_for}")
        elif not self._held.done():
            self._conclude(word, rest)

    def _conclude(self, word: str, rest: str) -> None:
        """Complete the acquisition with the answer of the lock script."""
        if word == "held":
            self._answered = time.monotonic()
            self._held.set_result(None)
            return
        self.expect_end()  # The script exits after a refusal, which is no revocation.
        if word == "busy":
            self._held.set_exception(locked_by(self.host.name, Holder.decode(rest)))
        elif word == "overtaken":
            self._held.set_exception(_overtaken(self.host.name, rest))
        elif word == "failed":
            self._held.set_exception(HostError(self.host.name, f"the host can't be locked: {rest}"))

    def _answer(self, number: int) -> None:
        """Record that the heartbeat with the given number and all earlier heartbeats were acknowledged.

        A slow host may read several heartbeats at once and send only one reply.
        """
        self._answered = self._sent.get(number, self._answered)
        self._sent = {later: at for later, at in self._sent.items() if later > number}

    async def _beat(self, dialogue: Dialogue) -> None:
        number = 0
        while not dialogue.closed.done():
            number += 1
            self._sent[number] = time.monotonic()
            dialogue.write(b"%d " % number)
            await asyncio.wait({dialogue.closed}, timeout=self._limits.beat if self._held.done() else _WAITING_INTERVAL)
            silent = time.monotonic() - self._answered
            if self._held.done() and silent > self._limits.silence and not dialogue.closed.done():
                self._lose(f"the host has not answered for {silent:.0f} s", taken_away=False)
        self._ended(dialogue)

    def _ended(self, dialogue: Dialogue) -> None:
        if not self._held.done():
            if dialogue.status is None:
                self._held.set_exception(lost(self.host.name, "lock acquisition"))
            else:
                stderr = dialogue.stderr.strip()[-300:] or "no error output"
                text = f"the host can't be locked: the lock script exited with {dialogue.status}: {stderr}"
                self._held.set_exception(HostError(self.host.name, text))
        elif dialogue.status is None:
            self._lose("the SSH connection was closed", taken_away=False)
        elif not self._expired:
            self._lose(_BROKEN, taken_away=True)

    def _lose(self, why: str, *, taken_away: bool) -> None:
        """Record and report that the lock is lost.

        If the lock first timed out and is later found to be revoked, the revocation is reported as well and replaces
        the timeout as the reason.
        """
        if self._lost is None or (taken_away and not self._taken_away):
            self._lost = why
            self._taken_away = taken_away
            if taken_away:
                self._on_revoked(self.error())

    def error(self) -> LostLockError:
        """Return the error that explains why the lock was lost."""
        advice = f"{_STOPPED} {self._way_out()}"
        return LostLockError(self.host.name, f"this run has lost its lock: {self._lost}", advice=advice)

    def _way_out(self) -> str:
        if self._taken_away:
            return _REVOKED_ADVICE
        if self._expired:
            return _EXPIRED_ADVICE
        return f"Check that {self.host.name} is up and reachable, then run the same command again to continue."

    def _late(self, limit: float) -> HostError:
        if not self._waits_for:
            return HostError(self.host.name, f"the host can't be locked: the lock script timed out after {limit:g} s")
        text = f"a command from an earlier run did not finish within {limit:g} s: {self._waits_for}"
        return LockedError(
            self.host.name, text, advice="Wait for the command or check on the host why it hangs, then try again."
        )


def locked_by(host: str, holder: Holder) -> LockedError:
    """Return the error for a host whose lock another run holds."""
    return LockedError(host, f"locked by {holder}", advice=_ADVICE)


def _overtaken(host: str, holder: str) -> LostLockError:
    """Return the error for a lock that somebody else has held or broken. `holder` is empty if the host cannot tell."""
    what = f"it was held by {Holder.decode(holder)}" if holder else "another run or `meshctl unlock` had it"
    message = f"this run has lost its lock: {what} while this run was cut off"
    return LostLockError(host, message, advice=f"{_STOPPED} {_REVOKED_ADVICE}")


_WAITING_INTERVAL = 0.1
"""The heartbeat interval in seconds while meshctl waits for a command from an earlier run.

The interval is short because the host checks whether that command has finished only when a heartbeat arrives.
"""

_ADVICE = (
    "Wait until that run has finished. `meshctl plan` and `meshctl verify` work in the meantime. To stop the run "
    "before its next change, use `meshctl unlock TOPOLOGY`, which shows the lock's owner and asks for confirmation."
)

_STOPPED = "This run stopped before its next change. Commands that had already started will finish on their own."

_REVOKED_ADVICE = (
    "Find out who is working on the cluster (`meshctl unlock TOPOLOGY` shows who holds the lock), then run the same "
    "command again to continue."
)

_EXPIRED_ADVICE = (
    "The host or the machine that runs meshctl was suspended or overloaded, or the network stalled. Run the same "
    "command again to continue. If that happens often, raise timeouts.slow in the topology."
)

_BROKEN = "the lock process on the host was terminated (by `meshctl unlock` or by a shutdown)"

_REASONS = {
    "expired": "the host released the lock because it received no heartbeat from this run in time",
    "broken": "the lock file on the host was replaced or removed",
}
