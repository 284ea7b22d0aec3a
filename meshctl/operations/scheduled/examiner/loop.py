"""Start examinations when they are due, and none while a run of meshctl changes all hosts."""

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass

from meshctl.agent import reserved
from meshctl.agent.system import System

from .settings import Settings
from .signals import TIMEOUT, Signals, read_signals
from .turns import Pace, Turns, is_paused

ASK_EVERY = 5
"""The seconds between two requests to the exporters."""
CALM = 10
"""The seconds from the end of a pause to the start of the next examination."""
LONGEST = 180
"""The seconds after which an examination is abandoned. Each of its queries has a much shorter timeout."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Outcome:
    """What the loop must know about a published examination."""

    majority: bool
    has_changed: bool
    """Whether it has found other alerts than the previous one."""


class Loop:
    """The work of the host that examines."""

    def __init__(
        self,
        system: System,
        settings: Settings,
        turns: Turns,
        examine: Callable[[Collection[str]], Awaitable[Outcome]],
        ask: Callable[[Sequence[str], float], Awaitable[Signals]] = read_signals,
    ) -> None:
        self._system, self._settings, self._turns, self._examine, self._ask = system, settings, turns, examine, ask
        self._pace, self._signals = Pace(), Signals()
        self._asked = self._paused = -math.inf
        self._running: asyncio.Task[None] | None = None
        self._failure = ""

    async def run(self) -> None:
        """Examine until another host does."""
        while self._turns.is_mine():
            self._system.die_after(math.ceil(self._system.stretched(2 * LONGEST)))
            await self.step()
            await asyncio.sleep(1)
        _log.warning("another host examines the cluster")

    async def step(self) -> None:
        """Start or abandon an examination, if it is time for that."""
        await self._update_signals()
        now = self._system.monotonic()
        reservations = self._signals.reservations.union(self._system.reservations())
        if is_paused(reservations, len(self._settings.exporters)):
            self._paused = now
            self._pace.hurry()
            if self._running:
                self._running.cancel()
        is_idle = self._running is None or self._running.done()
        if is_idle and now - self._paused >= CALM and self._pace.start_if_due(now):
            self._running = asyncio.create_task(self._examine_once(reserved.hosts(reservations)))

    async def _update_signals(self) -> None:
        if self._system.monotonic() - self._asked < ASK_EVERY:
            return
        before = self._signals
        self._signals = await self._ask(self._settings.exporters, self._system.stretched(TIMEOUT))
        self._asked = self._system.monotonic()
        if self._signals.states != before.states:
            self._pace.hurry()

    async def _examine_once(self, reserved_hosts: Collection[str]) -> None:
        try:
            async with asyncio.timeout(self._system.stretched(LONGEST)):
                outcome = await self._examine(reserved_hosts)
        except Exception as error:  # noqa: BLE001  (any role can fail; the overdue result then alerts)
            if repr(error) != self._failure:
                _log.exception("the examination failed")
            self._failure = repr(error)
        else:
            self._failure = ""
            self._turns.note_own_result(majority=outcome.majority)
            if outcome.has_changed:
                self._pace.confirm()
        self._pace.note_end(self._system.monotonic())
