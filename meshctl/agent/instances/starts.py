"""Start many instances concurrently, in the order of `boot.autostart.priority` and `boot.autostart.delay`."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial

from meshctl.agent.system import System

from . import placement
from .inventory import Instance

AT_ONCE = 10
"""The number of instances that start on one host at the same time."""
HANGING = 20
"""The seconds after which a start that has not ended holds up no other instance."""
_EVERY = 0.25


@dataclass(frozen=True)
class _Start:
    instance: Instance
    began: float
    result: Future[None]


class Starts:
    """The starts that are in progress, each in a thread of its own. No method waits for one."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._starts: dict[int, _Start] = {}
        self._delayed_until = 0.0
        self._queued = False

    @property
    def hosts(self) -> dict[int, str]:
        """The host of each instance that is starting, by the instance's ID."""
        return {number: start.instance.member for number, start in self._starts.items()}

    def have_progressed(self) -> bool:
        """Return whether all starts have ended, or one has ended while other instances wait for their turn."""
        ended = [start.result.done() for start in self._starts.values()]
        return any(ended) and (self._queued or all(ended))

    def begin_due(self, waiting: Iterable[Instance], action: Callable[[Instance], None]) -> None:
        """Run `action` for the instances whose turn has come. Each must have the host that it starts on as `member`."""
        now, self._queued = self._system.monotonic(), False
        recent = [one.instance for one in self._starts.values() if now - one.began < self._system.stretched(HANGING)]
        load = Counter(one.member for one in recent)
        for one in placement.in_order([one for one in waiting if one.id not in self._starts]):
            if now < self._delayed_until or load[one.member] >= AT_ONCE or any(_precedes(each, one) for each in recent):
                self._queued = True
            else:
                self._starts[one.id] = _Start(one, now, self._system.spawn(partial(action, one)))
                load[one.member] += 1
            recent.append(one)

    def ended(self) -> Iterator[tuple[Instance, OSError | None]]:
        """Yield each instance whose start has ended since the previous call, with its error if it has failed."""
        for start in [one for one in self._starts.values() if one.result.done()]:
            del self._starts[start.instance.id]
            try:
                start.result.result()
            except OSError as error:
                yield start.instance, error
            else:
                delayed = self._system.monotonic() + start.instance.number("boot.autostart.delay")
                self._delayed_until = max(self._delayed_until, delayed)
                yield start.instance, None


def start_all(
    system: System, instances: Iterable[Instance], action: Callable[[System, Instance], None]
) -> Iterator[tuple[Instance, OSError]]:
    """Run `action` once for each instance, wait for all, and yield the failures."""
    starts, waiting = Starts(system), {one.id: one for one in instances}
    while waiting:
        starts.begin_due(waiting.values(), partial(action, system))
        system.sleep(_EVERY)
        for one, error in starts.ended():
            del waiting[one.id]
            if error:
                yield one, error


def _precedes(earlier: Instance, later: Instance) -> bool:
    """Return whether an instance must have started before another one begins."""
    higher = earlier.number("boot.autostart.priority") > later.number("boot.autostart.priority")
    return higher or earlier.number("boot.autostart.delay") > 0
