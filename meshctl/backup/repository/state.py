"""Publish in the cluster that a backup is running, and when each guest was last saved."""

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from meshctl.agent.backup_state import DUMP, KEYS, PULSE, BackupState, states
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services import ceph
from meshctl.services.parsing import parser


@parser
def _states(dump: str) -> dict[str, BackupState]:
    return states(json.loads(dump))


async def read_states(host: Host) -> dict[str, BackupState]:
    return (await ceph.ask(host, DUMP))[0].read(_states)


@dataclass
class Publisher:
    """The state of one destination. Only the backup that has claimed the destination writes it."""

    host: Callable[[], Host]
    key: str
    state: BackupState = field(default_factory=BackupState)
    _writing: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def update(self, **changes: Any) -> None:
        async with self._writing:
            self.state = replace(self.state, **changes)
            await ceph.keep_copy(self.host(), KEYS + self.key, json.dumps(asdict(self.state)).encode())

    @asynccontextmanager
    async def running(self, progress: object) -> AsyncIterator[None]:
        self.state = (await read_states(self.host())).get(self.key, self.state)
        ended = asyncio.get_running_loop().create_future()
        pulse = asyncio.create_task(self._report_until(ended, progress))
        try:
            yield
        finally:
            ended.set_result(None)
            await pulse

    async def _report_until(self, ended: "asyncio.Future[None]", progress: object) -> None:
        """Report that the backup runs. A report that fails must not end it, and the last one expires by itself."""
        while not ended.done():
            with suppress(HostError):
                await self.update(running_until=time.time() + 3 * PULSE, progress=str(progress))
            await asyncio.wait([ended], timeout=PULSE)
        with suppress(HostError):
            await self.update(running_until=0, progress="")
