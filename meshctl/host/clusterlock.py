"""The cluster lock, which allows only one meshctl run at a time to change the hosts.

On each host, a process holds the lock for as long as the run's SSH connection lasts. See docs/explanation/locking.md
for the guarantees and `lockscripts.py` for the host side.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from types import TracebackType
from typing import Self

from meshctl.errors import CommandError, LockedError, LostLockError, RefusedError
from meshctl.host import lockscripts
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.host.hostlock import HostLock, Limits, locked_by
from meshctl.host.ssh import SshHost
from meshctl.host.wait import until

RETAKE = 60.0
"""The timeout in seconds for locking a host again after maintenance, while other runs may compete for the lock."""

LIMITS = Limits()


def _ignore(_text: str) -> None:
    return


class locked:  # noqa: N801  (lower case, like other context managers)
    """An async context manager that gives this run the exclusive right to change the hosts.

    The host whose name sorts first is locked first. If two runs start at the same time, the run that gets this lock
    wins. The other hosts are then locked concurrently. If another run holds the lock of any host, this run releases its
    locks and raises LockedError.

    If a lock is revoked, the `async with` block is cancelled and LostLockError is raised. Code that handles the
    cancellation can read the error from the attribute `lost`. If a host merely becomes unreachable, changes to that
    host are refused and the block continues. This is safe because no other run can lock the whole cluster as long as
    this run holds at least one lock.

    A run that was cut off passes its previous lock as `after`. It then gets LostLockError if another run has held the
    lock meanwhile.
    """

    def __init__(
        self,
        hosts: Mapping[str, SshHost],
        holder: Holder,
        *,
        limits: Limits = LIMITS,
        say: Callable[[str], None] = _ignore,
        after: "locked | None" = None,
    ) -> None:
        self.lost: LostLockError | None = None
        """The error that explains why the body of the `async with` block was cancelled."""
        self.cut_off = False
        """Whether a connection or a lock had been lost when the locks were released."""
        self.series: str = after.series if after else secrets.token_hex(8)
        self.once_held: set[str] = set(after.once_held) if after else set()
        """The names of the hosts that this series of locks has held."""
        self._make = partial(
            HostLock,
            holder=holder,
            limits=limits,
            series=self.series,
            on_revoked=self._on_revoked,
            again=self._again,
            say=say,
        )
        self._locks = [self._make(hosts[name]) for name in sorted(hosts)]
        self._retaking = asyncio.Lock()
        self._task: asyncio.Task[object] | None = None
        self._inside = False
        self._cancelled = False

    async def __aenter__(self) -> Self:
        self._task = asyncio.current_task()
        try:
            await self._take(self._locks[0])
            await _all_or_first_error([self._take(lock) for lock in self._locks[1:]])
        except BaseException:
            await self._release()
            raise
        self._inside = True
        if self.lost is not None:  # A lock was lost while the other hosts were being locked.
            await self.__aexit__(None, None, None)
            raise self.lost
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._inside = False
        await self._release()
        if self._cancelled and self._task is not None:
            others = self._task.uncancel()  # As in asyncio.timeout, a simultaneous Ctrl-C still propagates.
            if kind is asyncio.CancelledError and not others and self.lost is not None:
                raise self.lost from None

    @asynccontextmanager
    async def maintenance(self, name: str) -> AsyncIterator[None]:
        """Allow a host to go down inside the block, and lock it again over its new connection afterwards.

        The host accepts changes until it goes down. A second host must stay locked throughout, so that no other run can
        lock the whole cluster. Raises RefusedError if no second host is locked, and LostLockError if that host's
        lock is lost meanwhile. A cluster with only one host is unlocked while that host is down.

        A competing run may hold the lock of the returning host briefly, until that run finds the other hosts locked and
        gives up. Locking is therefore retried. If the block raises an exception, the host stays unlocked.
        """
        old = next(lock for lock in self._locks if lock.host.name == name)
        others = [lock for lock in self._locks if lock is not old and lock.held]
        if not others and len(self._locks) > 1:
            raise RefusedError(name, "no other host can hold the cluster lock while this host is down")
        old.expect_end()
        yield
        await until(
            f"the lock of {name} after its maintenance", lambda: self._retake(old), timeout=RETAKE * old.host.slow
        )
        if others and not any(lock.held for lock in others):
            raise old.error()

    async def _take(self, lock: HostLock) -> None:
        await lock.take(unbroken=lock.host.name in self.once_held)
        self.once_held.add(lock.host.name)

    async def _retake(self, old: HostLock) -> str:
        place = next(number for number, lock in enumerate(self._locks) if lock.host is old.host)
        self._locks[place] = new = self._make(old.host)  # Register the lock first, so that it is always released.
        try:
            await new.take()
        except LockedError as error:
            await new.release()
            return error.message
        return ""

    async def _release(self) -> None:
        self.cut_off = any(lock.lapsed or not lock.host.connected for lock in self._locks)
        await asyncio.gather(*(lock.release(returning=self.cut_off) for lock in self._locks))

    async def _again(self, old: HostLock) -> HostLock:
        """Lock a reconnected host again, provided that another host stayed locked the whole time."""
        async with self._retaking:
            place = next(number for number, lock in enumerate(self._locks) if lock.host is old.host)
            others = [lock for lock in self._locks if lock.held]
            if self._locks[place] is not old:
                return self._locks[place]
            if not others:
                raise old.error()
            self._locks[place] = new = self._make(old.host)  # Register the lock first, so that it is always released.
            await new.take()
            if not any(lock.held for lock in others):
                raise old.error()
            return new

    def _on_revoked(self, error: LostLockError) -> None:
        if self.lost is not None:
            return
        self.lost = error
        if self._inside and self._task is not None and self._task is not asyncio.current_task():
            self._cancelled = self._task.cancel()


async def _all_or_first_error(takers: Sequence[Coroutine[object, object, None]]) -> None:
    results = await asyncio.gather(*takers, return_exceptions=True)
    for result in results:
        if isinstance(result, BaseException):
            raise result


@dataclass(frozen=True, slots=True)
class Shown:
    """A lock that an active run holds on a host."""

    epoch: str
    holder: Holder


async def look(host: Host, limits: Limits = LIMITS) -> Shown | None:
    """Return the current lock of a host, or None if no running process holds it."""
    lines = (await host.query(lockscripts.show(limits.folder))).stdout.splitlines()
    return Shown(lines[0], Holder.decode("".join(lines[1:]))) if lines else None


async def current_holder(hosts: Mapping[str, Host]) -> Holder | None:
    """Return the run that holds the lock of the host that is locked first, or None."""
    shown = await look(hosts[min(hosts)])
    return shown.holder if shown else None


async def require_unlocked(hosts: Mapping[str, Host]) -> None:
    """Raise LockedError if another run holds the lock of the host that is locked first."""
    if holder := await current_holder(hosts):
        raise locked_by(min(hosts), holder)


async def break_lock(host: Host, shown: Shown, limits: Limits = LIMITS) -> bool:
    """Revoke the lock described by `shown`, so that its run cannot start any more changes.

    Returns False if that run no longer holds the lock. The next run that locks the host waits for commands that have
    already started. Raises CommandError if the lock is not free afterwards.
    """
    argv = lockscripts.break_off(limits.folder, shown.epoch)
    result = await host.run(argv, reason=f"the operator asked to break the lock held by {shown.holder}", ok=None)
    if result.status not in {0, lockscripts.CHANGED}:
        raise CommandError(host.name, ("unlock",), result.status, result.stderr)
    return result.ok
