"""The probe that times a small synced write to the instances' pool, as a client on this host."""

import statistics
import sys
from collections import deque
from collections.abc import Iterator

from meshctl.agent.system import System

from .record import Fault, Reading

STALLED = "writes-stalled"
EVERY = 4
PATIENCE = 15
"""The seconds after which a write has failed. A failover or a bypass takes less."""
NAMESPACE, OBJECTS = "meshctl-observer", 32
"""The writes go to this many objects in turn, so that they reach all OSDs. RBD does not see their namespace."""


class WriteProbe:
    """The reader of the program `time-writes`. A failed object is tried again, so that a fault stays in view."""

    def __init__(self, system: System, name: str, pool: str) -> None:
        self._system, self._name, self._pool = system, name, pool
        self._lines: Iterator[str] = iter(())
        self._next = 0
        self._seconds: deque[float] = deque(maxlen=5)

    def read(self) -> Reading:
        """Wait for the next write."""
        if (line := next(self._lines, None)) is None:
            self._lines = self._system.follow_program("time-writes", self._pool, self._name, str(self._next))
            line = next(self._lines, "")
        outcome, _, value = line.strip().partition(" ")
        if outcome == "failed":
            self._seconds.clear()
            return Reading([Fault(STALLED, self._pool, f"a write to the pool {self._pool} has failed: {value}")])
        if outcome != "written":
            raise OSError(value or "the program that times the writes has exited")
        self._next = (self._next + 1) % OBJECTS
        self._seconds.append(float(value))
        return Reading(figures={"write_seconds": statistics.median(self._seconds)})


def time_writes(system: System, pool: str, name: str, first: str) -> None:
    """Print the duration of each write, and exit after one round or a failure.

    librados has a short-lived process of its own, so that neither a blocklisted session nor an old library stays.
    """
    import rados  # type: ignore[import-not-found]  # noqa: PLC0415  (only this program sees Ceph's packages)

    patience = round(system.stretched(PATIENCE))
    limits = dict.fromkeys(("client_mount_timeout", "rados_mon_op_timeout", "rados_osd_op_timeout"), str(patience))
    system.die_after(3 * patience)
    try:
        cluster = rados.Rados(conffile="/etc/ceph/ceph.conf", name="client.admin", conf=limits)
        cluster.connect()
        objects = cluster.open_ioctx(pool)
        objects.set_namespace(NAMESPACE)
        for number in range(int(first), OBJECTS):
            system.die_after(3 * patience)
            began = system.monotonic()
            objects.write_full(f"{name}.{number}", bytes(4096))
            _print(f"written {system.monotonic() - began:.4f}")
            system.sleep(EVERY)
    except rados.TimedOut:
        _print(f"failed Ceph did not answer within {patience} s")
    except rados.ObjectNotFound as error:  # Running instances need neither ceph.conf nor this keyring.
        _print(f"unknown {error}")
    except rados.Error as error:
        _print(f"failed {error}")
    system.die_after(1)  # Closing a session that got no answer would wait for it.


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
