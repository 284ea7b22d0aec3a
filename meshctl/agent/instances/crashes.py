"""The record of an instance's recent crashes, which the guard writes and which `status` and the alerts read."""

import re
from dataclasses import dataclass

from . import marks
from .inventory import Instance

DELAYS = (0, 10, 60)
"""The seconds before the first, second and third restart. The guard gives up at the next crash."""
WINDOW = 3600
"""The seconds for which a crash counts towards that limit, and is reported."""

WAITING, GIVEN_UP, CLOSED = "waiting", "given-up", "closed"
"""The states of a record. It is closed when the instance has started again, or if it is exempt from restarts."""

_FORMAT = re.compile(rf"({WAITING}|{GIVEN_UP}|{CLOSED})( [0-9]{{1,12}}){{3,{len(DELAYS) + 3}}}")


@dataclass(frozen=True)
class CrashRecord:
    """The value of the key `marks.CRASHES`."""

    state: str
    instance: int
    """The instance's ID. A copy of the instance inherits the key, but has another ID."""
    last_start: int
    """The time of the last start before the crash. If Incus has another time, the instance has run since."""
    times: tuple[int, ...]
    """The times of the crashes and failed restarts, oldest first."""

    def __str__(self) -> str:
        return " ".join(map(str, (self.state, self.instance, self.last_start, *self.times)))

    @property
    def restart_time(self) -> int:
        """The time from which a waiting instance may be started."""
        return self.times[-1] + DELAYS[: len(self.times)][-1]


def record_of(instance: Instance) -> CrashRecord | None:
    """Return an instance's record, or None if the key is missing, malformed or copied from another instance."""
    if not _FORMAT.fullmatch(text := instance.config.get(marks.CRASHES, "")):
        return None
    state, number, last_start, *times = text.split()
    if int(number) != instance.id:
        return None
    return CrashRecord(state, instance.id, int(last_start), tuple(map(int, times)))


def record_after_crash(instance: Instance, last_start: int, now: int, *, restart: bool) -> CrashRecord:
    """Return an instance's record with one more crash."""
    before = record_of(instance)
    recent = [at for at in before.times if now - at < WINDOW] if before and before.state != GIVEN_UP else []
    state = WAITING if len(recent) < len(DELAYS) else GIVEN_UP
    return CrashRecord(state if restart else CLOSED, instance.id, last_start, (*recent[-len(DELAYS) :], now))


def is_down(instance: Instance) -> bool:
    """Return whether an instance should run, but has not run since its last crash."""
    record = record_of(instance)
    return record is not None and record.state != CLOSED and not instance.running
