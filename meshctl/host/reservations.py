"""Tell the agents what the run that holds the lock is changing, so that healing and alerts go on for all the rest."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import AsyncIterator, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.host.lockscripts import FOLDER

LINGER = 60.0
"""The seconds for which a reservation outlasts its step, because the daemons need time to settle after a change."""
REPEAT = 10.0
"""The seconds after which the reservations are published again, because a host forgets them when it reboots."""
_TIMEOUT = 5.0
_SCRIPT = Path(__file__).with_name("reserve.sh").read_text()


class Reservations:
    """The reservations of one run, as named by `meshctl/agent/reserved.py`. Only `published` sends them to hosts."""

    def __init__(self, linger: float = LINGER, repeat: float = REPEAT, folder: str = FOLDER) -> None:
        self._linger, self._repeat, self._folder = linger, repeat, folder
        self._held: Counter[str] = Counter()
        self._ends: dict[str, float] = {}
        self._suspensions = 0
        self._hosts: Collection[Host] = ()
        self._run = ""
        self._sent: frozenset[str] | None = None
        self._sending = asyncio.Lock()

    @property
    def current(self) -> frozenset[str]:
        lingering = (name for name, end in self._ends.items() if end > time.monotonic())
        return frozenset(() if self._suspensions else (*+self._held, *lingering))

    @asynccontextmanager
    async def published(self, hosts: Mapping[str, Host], holder: Holder, *names: str) -> AsyncIterator[None]:
        """Keep the locked hosts informed while the block runs. The names are reserved throughout."""
        self._hosts, self._run, self._sent = list(hosts.values()), holder.encode(), None
        self._ends = {}  # The steps of a preview have changed nothing.
        repeating = asyncio.create_task(self._publish_repeatedly())
        try:
            async with self.reserve(*names):
                yield
        finally:
            self._hosts = ()
            repeating.cancel()
            await asyncio.wait([repeating])

    @asynccontextmanager
    async def reserve(self, *names: str) -> AsyncIterator[None]:
        """Reserve things from before the block begins until a while after it has ended."""
        self._held.update(names)
        try:
            await self._publish_change()
            yield
        finally:
            self._held.subtract(names)
            slow = max((host.slow for host in self._hosts), default=1)
            self._ends |= dict.fromkeys(names, time.monotonic() + self._linger * slow)

    @asynccontextmanager
    async def suspended(self) -> AsyncIterator[None]:
        """Reserve nothing while the block runs, because the run is only waiting. It keeps the lock."""
        self._suspensions += 1
        try:
            await self._publish_change()
            yield
        finally:
            self._suspensions -= 1
            await self._publish_change()

    async def _publish_repeatedly(self) -> None:
        while True:
            await asyncio.sleep(self._repeat)
            async with self._sending:
                await self._publish()

    async def _publish_change(self) -> None:
        if self._hosts and self.current != self._sent:
            async with self._sending:
                if self.current != self._sent:
                    await self._publish()

    async def _publish(self) -> None:
        names = self.current
        if names != self._sent:
            self._sent = None  # The hosts differ until all have answered, so a step that begins now must wait.
        argv = ["sh", "-c", _SCRIPT, "sh", self._folder, self._run, json.dumps(sorted(names))]
        await asyncio.gather(*(_send(host, argv) for host in self._hosts))
        self._sent = names


async def _send(host: Host, argv: list[str]) -> None:
    """Run the script as a query, because it checks the lock itself, and must not lock a rebooted host again."""
    with suppress(HostError, TimeoutError):  # A host that does not answer loses its lock, or gets the next repetition.
        await asyncio.wait_for(host.query(argv, timeout=_TIMEOUT), _TIMEOUT * host.slow)
