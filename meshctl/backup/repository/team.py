"""Open a repository for a backup, and share the transfers among the workers of the hosts."""

import asyncio
import re
import shlex
from collections import Counter
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from meshctl.backup.envelope import DamagedError
from meshctl.errors import HostError, LockedError, SecretsError, WaitError
from meshctl.host.base import Host
from meshctl.host.wait import until
from meshctl.secrets import Seal

from . import keys
from .access import Access
from .inventory import Inventory
from .keys import Found, Password
from .state import read_states
from .workers import FULL, LOCKED, Listener, TaskError, Worker

_ORPHANED = 150
"""The seconds within which a worker ends by itself when it hears nothing from the controller (see `dispatcher.py`)."""


class Team:
    """The workers of one backup. The others take over from one that loses its host or the destination."""

    def __init__(self, hosts: Mapping[str, Host], access: Access) -> None:
        self._hosts, self.workers = hosts, [Worker(host, access) for host in hosts.values()]
        self._busy: Counter[Worker] = Counter()
        self._resting: set[Worker] = set()
        self._change = asyncio.Condition()

    @property
    def first(self) -> Worker:
        return self._working("")[0]

    @property
    def host(self) -> Host:
        """A host that has not been lost."""
        return self._hosts[min(self.workers, key=lambda one: (bool(one.failure), one in self._resting)).name]

    def _working(self, host: str) -> list[Worker]:
        able = [one for one in self.workers if host in {"", one.name}]
        if working := [one for one in able if not one.failure]:
            return [one for one in working if one not in self._resting] or working
        raise next((one.failure for one in able if one.failure), HostError(host, "the host is unreachable"))

    async def start(self, stack: AsyncExitStack, *, resumed: bool = False) -> None:
        """Start the workers. Raises LockedError if another backup writes to this repository.

        A run that is `resumed` after a lost connection first waits for its earlier workers to end.
        """
        for worker in self.workers:
            try:
                await stack.enter_async_context(worker.running())
                await keys.restic_version(worker)
                free = await _claim(worker, worker.patience(_ORPHANED) if resumed else 0)
            except HostError as error:
                worker.failure = error
                continue
            if not free:
                advice = "Wait for its end, or back up to another destination."
                raise LockedError(worker.name, f"another backup to {worker.access} is running", advice=advice)

    async def open(self, cluster: str, seal: Seal, *, may_start_anew: bool = False) -> Inventory:
        """Open the repository, or create it. The password is stored before anything is encrypted with it.

        Raises DamagedError if the cluster has written a repository there that is gone, unless `may_start_anew` is set.
        """
        known = await keys.read_password(self.host, self.first.access)
        password = known or Password()
        found = await self._probe(password)
        if found is Found.OTHER_PASSWORD:
            password = await self._adopt(seal, known)
        inventory = Inventory({}) if found is Found.NOTHING else await Inventory.read(self.first, cluster)
        if known and not may_start_anew:
            await self._refuse_if_gone(found, inventory)
        self._use(password)
        if (password := await keys.publish_password(self.first, password, seal.recipients)) != known:
            await keys.keep_password(self.host, self.first.access, password)
        await self.first.restic("init" if found is Found.NOTHING else "unlock")
        return inventory

    async def change_password(self, seal: Seal) -> None:
        """Replace the password of the open repository.

        In this order, the owner and the cluster each have a valid password wherever the run is interrupted.
        """
        password = await keys.publish_password(self.first, Password(), seal.recipients)
        await self.first.call("add_key", password=password.text)
        await keys.keep_password(self.host, self.first.access, password)
        self._use(password)
        await keys.remove_other_keys(self.first)

    async def _refuse_if_gone(self, found: Found, inventory: Inventory) -> None:
        """Refuse every run, so that the alert stays until the owner has decided, and the old files can be put back."""
        access = self.first.access
        state = (await read_states(self.host)).get(access.key)
        if state is None:  # The first backup was interrupted before it had created the repository.
            return
        has_recorded_guests = state.guests and not state.unfinished
        if found is Found.NOTHING or (has_recorded_guests and not inventory.points):
            command = f"meshctl backup --out {shlex.quote(str(access))} --new-repository"
            raise DamagedError(
                f"the repository that this cluster wrote is gone from {access}",
                advice=f"Check what is mounted or served there, and bring it back. {keys.REPAIR} "
                f"To start anew, run `{command}`.",
            )

    def _use(self, password: Password) -> None:
        for worker in self.workers:
            worker.access = replace(worker.access, password=password.text)

    async def _probe(self, password: Password) -> Found:
        self._use(password)
        while True:
            worker = self.first
            try:
                await _check_outside(worker)
                return await keys.probe(worker, worker.access)
            except HostError as error:
                worker.failure = error

    async def _adopt(self, seal: Seal, known: Password | None) -> Password:
        """Take the password from the repository. Whoever can write there could offer one, so none is replaced."""
        if known:
            command = f"ceph config-key rm {keys.KEYS}{self.first.access.key}"
            advice = f"{keys.REPAIR} If you have put another repository there, run `{command}` on a host."
            raise SecretsError(
                f"{self.first.access} is no longer the repository that this cluster knows", advice=advice
            )
        try:
            await keys.unlock(self.first, seal)
        except SecretsError as error:
            if seal.identity:
                raise
            command = f"meshctl backup --out {self.first.access} --age-identity KEY"
            message = f"this cluster lacks the password of the repository; after any restore, run `{command}` once"
            raise SecretsError(message) from error
        return Password(self.first.access.password)

    async def call(self, task: str, **arguments: Any) -> Any:
        """Run a short task on any worker."""
        while True:
            worker = self.first
            try:
                return await worker.call(task, **arguments)
            except HostError:
                if not worker.failure:
                    raise

    async def now(self) -> datetime:
        """Return the time of the hosts, whose clocks are synchronised. That of the owner's machine may be wrong."""
        return datetime.fromtimestamp(await self.call("read_clock"), UTC)

    async def transfer(self, task: str, listen: Listener, host: str, arguments: Mapping[str, Any]) -> Any:
        """Run a long task on the next free worker, or on that of `host`.

        A failed task is tried on one other host. If it succeeds there, the first may be cut off from Ceph, and rests.
        """
        failed: set[Worker] = set()
        while True:
            async with self._turn(host, failed) as worker:
                try:
                    result = await worker.call(task, listen, **arguments)
                except HostError as error:
                    worker.failure = worker.failure or await _general_failure(worker, error)
                    if not worker.failure and (failed or self._working(host) == [worker]):
                        raise
                    failed |= set() if worker.failure else {worker}
                else:
                    self._resting |= failed - {worker}
                    return result

    @asynccontextmanager
    async def _turn(self, host: str, avoided: Collection[Worker]) -> AsyncIterator[Worker]:
        async with self._change:
            worker = (await self._change.wait_for(lambda: self._free(host, avoided)))[0]
            self._busy[worker] += 1
        try:
            yield worker
        finally:
            async with self._change:
                self._busy[worker] -= 1
                self._change.notify_all()

    def _free(self, host: str, avoided: Collection[Worker]) -> Sequence[Worker]:
        """Each restic holds the index in memory, so a host runs one. A bandwidth limit applies to each, too."""
        working, each = self._working(host), 1 if self.workers[1:] else 2
        working = [one for one in working if one not in avoided] or working
        return [one for one in working if self._busy[one] < each and not (one.access.limit and self._busy.total())]


async def _claim(worker: Worker, seconds: float) -> bool:
    """Claim the repository on a worker's host, and return False if it stays claimed for that many seconds."""

    async def why_not_claimed() -> str:
        return "" if await worker.call("claim", key=worker.access.key) else "its worker is still running"

    try:
        await until(f"the interrupted backup on {worker.name} to end", why_not_claimed, timeout=seconds, rest=0)
    except WaitError:
        return False
    return True


async def _check_outside(worker: Worker) -> None:
    """Refuse an unmounted share. The backup would fill the system disk, which stops the Ceph monitor."""
    if worker.access.is_directory and not await worker.call("is_outside", directory=worker.access.location):
        message = f"no external storage is mounted at {worker.access.location}"
        raise HostError(worker.name, message, advice="The hosts write there themselves. Mount it on all of them.")


async def _general_failure(worker: Worker, error: HostError) -> HostError | None:
    """Return the reason for which all further transfers of a worker would fail too, if there is one."""
    if isinstance(error, TaskError) and re.search(f"{FULL}|{LOCKED}|is not installed", error.message):
        return error
    try:
        return None if await keys.probe(worker, worker.access) is Found.OPENED else error
    except HostError as unreachable:
        return unreachable
