"""Tell the operator what a command is waiting for, once the wait has become long.

Code that may wait runs inside `waiting_for`. A wait inside another wait is reported as a detail of the outer one. The
command line provides the function that prints; without it, nothing is reported.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from math import inf
from time import monotonic
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from asyncio import TimerHandle

INTERVAL = 15.0
"""The number of seconds after which a wait is long, which is also the shortest time between two lines."""
_LONGEST_PAUSE = 20
"""The longest time between two reminders of one wait, in intervals."""
_UNLIMITED = 86400
"""The number of seconds above which a timeout only stands for having none, as for a copy that makes progress."""
_MOST_NAMED, _LONGEST_DETAIL = 3, 200


@dataclass(eq=False)
class _Wait:
    what: str
    state: Callable[[], str]
    timeout: float = inf
    began: float = field(default_factory=monotonic)
    reported_age: float = 0
    renewed: float = -inf
    inner: list["_Wait"] = field(default_factory=list)

    def details(self) -> str:
        """Return the current state, and what the inner waits are waiting for."""
        inner = [": ".join(filter(None, (one.what, one.details()))) for one in self.inner]
        return _first_of([text for text in (self.state(), *inner) if text])

    def restart(self) -> None:
        self.renewed = monotonic()

    def deadline(self) -> float:
        """Return the time at which this wait or one of its inner waits expires."""
        return min([max(self.began, self.renewed) + self.timeout, *(one.deadline() for one in self.inner)])

    def describe(self, now: float) -> str:
        """Return the subject of the wait, its age, the time that is left, and what was last seen."""
        details, left = self.details(), self.deadline() - now
        # Past the deadline, the last attempt still runs. It may succeed, or its result may extend the wait.
        limit = f", gives up in {left:.0f} s" if 1 <= left <= _UNLIMITED else ""
        if details[_LONGEST_DETAIL:]:
            details = f"{details[:_LONGEST_DETAIL].rsplit(' ', 1)[0]} ..."
        return f"{self.what} ({now - self.began:.0f} s{limit}){': ' if details else ''}{details}"


class Reminders:
    """The outermost waits, and a timer that reports the long ones in one line, at growing intervals."""

    def __init__(self, write: Callable[[str], None], interval: float = INTERVAL) -> None:
        self._write, self._interval = write, interval
        self._waits: list[_Wait] = []
        self._timer: TimerHandle | None = None

    def add(self, wait: _Wait) -> None:
        """Watch a wait. An event loop must be running."""
        self._waits.append(wait)
        if not self._timer:
            self._start_timer()

    def remove(self, wait: _Wait) -> None:
        """Forget a wait that has ended."""
        self._waits.remove(wait)
        if self._timer and not self._waits:
            self._timer.cancel()
            self._timer = None

    def remind(self, now: float) -> None:
        """Report the waits whose age has doubled since they were last reported."""
        texts = []
        for wait in self._waits:
            age, pause = now - wait.began, min(wait.reported_age, _LONGEST_PAUSE * self._interval)
            if age >= wait.reported_age + max(pause, self._interval):
                wait.reported_age = age
                texts.append(wait.describe(now))
        if texts:
            with suppress(BrokenPipeError):  # A closed pipe must not disturb the run.
                self._write(f"waiting for {_first_of(texts)}")

    def long_waits(self, now: float) -> dict[str, str]:
        """Describe each wait that has become long, keyed by its subject."""
        return {wait.what: wait.describe(now) for wait in self._waits if now - wait.began >= self._interval}

    def _start_timer(self) -> None:
        import asyncio  # noqa: PLC0415  (commands that never wait start faster without it)

        self._timer = asyncio.get_running_loop().call_later(self._interval, self._tick)

    def _tick(self) -> None:
        self._start_timer()
        self.remind(monotonic())


_CONTEXT: ContextVar[Reminders | _Wait | None] = ContextVar("reminders", default=None)


@contextmanager
def reminding(reminders: Reminders | None) -> Iterator[None]:
    """Report the waits in this context through `reminders`, or not at all if it is None."""
    token = _CONTEXT.set(reminders)
    try:
        yield
    finally:
        _CONTEXT.reset(token)


@contextmanager
def waiting_for(what: str, state: Callable[[], str] = str, *, timeout: float = inf) -> Iterator[Callable[[], None]]:
    """Mark a block as a wait. `what` follows the words "waiting for", and `state` returns what was last seen.

    `timeout` is the number of seconds after which the block gives up by itself. The block gets a function that restarts
    that time.
    """
    outer, wait = _CONTEXT.get(), _Wait(what, state, timeout)
    if outer is None:
        yield wait.restart
        return
    add, remove = (outer.inner.append, outer.inner.remove) if isinstance(outer, _Wait) else (outer.add, outer.remove)
    add(wait)
    token = _CONTEXT.set(wait)
    try:
        yield wait.restart
    finally:
        remove(wait)
        _CONTEXT.reset(token)


def _first_of(texts: Sequence[str]) -> str:
    more = [f"and {len(texts) - _MOST_NAMED} more"] if texts[_MOST_NAMED:] else []
    return "; ".join([*texts[:_MOST_NAMED], *more])
