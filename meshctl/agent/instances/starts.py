"""Start many instances concurrently, in the order of `boot.autostart.priority` and `boot.autostart.delay`.

Both keys order only the instances of one project.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial

from meshctl.agent.system import System

from . import placement
from .inventory import Instance

AT_ONCE = 10
"""The number of instances that start on one host at the same time, for the owner and for each tenant."""
HANGING = 20
"""The seconds after which a start that has not ended holds up no other instance."""
LONGEST_DELAY = 300
"""The limit for `boot.autostart.delay`, in seconds."""
_EVERY = 0.25


@dataclass(frozen=True)
class _Start:
    instance: Instance
    began: float
    result: Future[None]


class Starts:
    """The starts that are in progress, each in a thread of its own. No method waits for one."""

    def __init__(self, system: System, *, ignore_tenants_delays: bool = False) -> None:
        self._system, self._ignore_tenants_delays = system, ignore_tenants_delays
        self._starts: dict[int, _Start] = {}
        self._delayed_until: dict[str, float] = {}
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
        load = Counter((one.member, one.tenant) for one in recent)
        for one in placement.by_priority([one for one in waiting if one.id not in self._starts]):
            is_delayed = now < self._delayed_until.get(one.project, 0)
            if is_delayed or load[one.member, one.tenant] >= AT_ONCE or self._must_follow(one, recent):
                self._queued = True
            else:
                self._starts[one.id] = _Start(one, now, self._system.spawn(partial(action, one)))
                load[one.member, one.tenant] += 1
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
                project, delayed = start.instance.project, self._system.monotonic() + self._delay(start.instance)
                self._delayed_until[project] = max(self._delayed_until.get(project, 0), delayed)
                yield start.instance, None

    def _delay(self, one: Instance) -> int:
        """Return the seconds for which the project's next instance waits after this one has started."""
        if one.restricted and self._ignore_tenants_delays:
            return 0
        return min(one.number("boot.autostart.delay"), LONGEST_DELAY)

    def _must_follow(self, one: Instance, earlier: Iterable[Instance]) -> bool:
        """Return whether one of the earlier instances must have started before this one begins."""
        priority = one.number("boot.autostart.priority")
        same_project = (other for other in earlier if other.project == one.project)
        return any(other.number("boot.autostart.priority") > priority or self._delay(other) for other in same_project)


def start_all(
    system: System, instances: Iterable[Instance], action: Callable[[System, Instance], None]
) -> Iterator[tuple[Instance, OSError]]:
    """Run `action` once for each instance, wait for all, and yield the failures.

    The delays of tenants do not apply, because they would hold up the caller.
    """
    starts, waiting = Starts(system, ignore_tenants_delays=True), {one.id: one for one in instances}
    while waiting:
        starts.begin_due(waiting.values(), partial(action, system))
        system.sleep(_EVERY)
        for one, error in starts.ended():
            del waiting[one.id]
            if error:
                yield one, error
