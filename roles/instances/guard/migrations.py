"""Watch the live migrations of this host, whoever started them, and keep the guest running where it was if one fails.

Before 6.0.6 the source does not notice that the target has failed, and no version notices that it hangs. Incus cannot
cancel a live migration either. When its daemon exits, QEMU loses the connection, gives up and resumes the guest.
"""

import logging
import os
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from meshctl.services.instances import moving
from meshctl.services.instances.inventory import Instance
from meshctl.services.onhost import Daemons

from . import reconnecting
from .volumes import MOVING, READY, Volume

STALLED = 60
"""Seconds in which a migration has to send PROGRESS bytes. They include the start of QEMU on the target."""
PROGRESS = 8 << 20
GRACE = 2
"""Seconds for Incus to end a migration by itself after the target has failed."""
ABANDONED = 10
"""Seconds after which the target kills the QEMU that still waits for a migration which the source has given up."""

_RECEIVING = "Creating instance"
_MOVES = frozenset({moving.MIGRATING, _RECEIVING, "Starting instance", "Restarting instance"})

Operation = dict[str, Any]

_log = logging.getLogger(__name__)


@dataclass
class Outgoing:
    """A live migration that leaves this host."""

    qemu: int
    earlier: frozenset[str]
    """The operations that had failed before it began."""
    sent: int = 0
    deadline: float = 0.0
    failure: str = ""
    copied: bool = False
    """Whether there is a copy of the volume from before the migration."""


@dataclass
class Guarded:
    """A virtual machine whose configuration volume is mounted on this host."""

    volume: Volume
    instance: Instance
    prepared: int = 0
    """The process id of the QEMU for which the volume was prepared, until a migration begins."""
    outgoing: Outgoing | None = None
    failure: str = ""
    """Why its last migration failed."""
    source_seen: float | None = None
    """When the source of a migration to this host was last seen working on it."""
    operations: list[Operation] = field(default_factory=list)

    @property
    def ready(self) -> bool:
        """Whether it runs here, and its volume is prepared for a migration."""
        return self.prepared != 0 and self.prepared == self.volume.qemu()

    def running(self) -> list[Operation]:
        """Return its operations that have not ended, on any member."""
        return [one for one in self.operations if one["status"] == "Running" and one["description"] in _MOVES]


def bytes_sent(qemu: int) -> int:
    """Return what QEMU has written to files and pipes. Incus gives it a pipe for the migration."""
    return int(Path(f"/proc/{qemu}/io").read_text().split("wchar:")[1].split()[0])


class Migrations:
    """The virtual machines of the member `name`."""

    def __init__(
        self,
        name: str,
        daemons: Daemons,
        clock: Callable[[], float] = time.monotonic,
        sent: Callable[[int], int] = bytes_sent,
    ) -> None:
        self._name, self._daemons, self._clock, self._sent = name, daemons, clock, sent
        self._guarded: dict[Volume, Guarded] = {}

    def look(self, volumes: Sequence[Volume], *, alerted: bool) -> None:
        """Do what is due. `alerted`: a migration may have begun. While nothing moves, Incus is not asked."""
        for volume in self._guarded.keys() - set(volumes):
            self._guarded.pop(volume).volume.forget()
        for volume in volumes:
            if not (volume in self._guarded and self._guarded[volume].outgoing):
                self._attempt(volume, volume.flush)
        new = [volume for volume in volumes if volume not in self._guarded]
        if volumes and (alerted or new or not all(one.ready for one in self._guarded.values())):
            self._add(new)
            self._follow(moving.operations(self._daemons))

    def _add(self, volumes: Sequence[Volume]) -> None:
        known = {one.directory: one for one in moving.read_inventory(self._daemons).instances} if volumes else {}
        self._guarded |= {volume: Guarded(volume, known[volume.name]) for volume in volumes if volume.name in known}

    def _follow(self, operations: list[Operation]) -> None:
        for one in self._guarded.values():
            one.operations = list(moving.concerning(one.instance, operations))
            self._attempt(one.volume, partial(self._step, one))
        self._cancel_if_due(operations)

    @staticmethod
    def _attempt(volume: Volume, action: Callable[[], None]) -> None:
        """A failure with one virtual machine must not leave the others unguarded. The next look tries again."""
        try:
            action()
        except OSError as error:
            _log.warning("%s: %s", volume.name, error)

    def _step(self, one: Guarded) -> None:
        sources = {operation["location"] for operation in one.running() if operation["description"] == moving.MIGRATING}
        qemu = one.volume.qemu()
        if self._name in sources and qemu:
            one.outgoing = one.outgoing or self._begin(one, qemu)
            self._watch(one, one.outgoing)
        elif one.running():
            self._receive(one, qemu, source_works=bool(sources))
        elif qemu and not one.ready:
            self._settle(one, qemu)

    def _begin(self, one: Guarded, qemu: int) -> Outgoing:
        """Copy the volume. If the guard was not watching when the migration began, it may be too late for that."""
        failed = frozenset(operation["id"] for operation in one.operations if operation["status"] == "Failure")
        outgoing = one.outgoing = Outgoing(qemu, failed, self._sent(qemu), self._after(STALLED))
        watched, one.prepared, one.failure = one.ready, 0, ""
        one.volume.publish(MOVING)
        one.volume.quieten(self._daemons)
        one.volume.divert_tpm(self._daemons)
        one.volume.hold_variables()
        one.volume.flush()
        if watched or one.source_seen is not None:
            one.volume.keep_copy(self._daemons)
            outgoing.copied = True
        return outgoing

    def _watch(self, one: Guarded, outgoing: Outgoing) -> None:
        if outgoing.failure:
            return
        if failure := _target_failure(one, outgoing):
            outgoing.failure, outgoing.deadline = failure, self._after(GRACE)
        elif (sent := self._sent(outgoing.qemu)) >= outgoing.sent + PROGRESS:
            outgoing.sent, outgoing.deadline = sent, self._after(STALLED)
        elif self._clock() >= outgoing.deadline:
            outgoing.failure = f"it made no progress for {self._daemons.stretched(STALLED):g} s"

    def _cancel_if_due(self, operations: list[Operation]) -> None:
        """Restart Incus once every move that leaves this host has failed, so that no healthy one is interrupted."""
        failed = [one for one in self._guarded.values() if one.outgoing and one.outgoing.failure]
        due = [one for one in failed if one.outgoing and one.outgoing.deadline <= self._clock()]
        doomed = {operation["id"] for one in due for operation in one.running()}
        here = (one for one in operations if one["location"] == self._name and one["description"] == moving.MIGRATING)
        leaving = {operation["id"] for operation in here if operation["status"] == "Running"}
        if leaving and leaving <= doomed:
            _log.warning("restarting Incus to cancel the migration of %s", ", ".join(str(one.instance) for one in due))
            self._daemons.run("systemctl", "kill", "--kill-who=main", "--signal=KILL", "incus.service")

    def _receive(self, one: Guarded, qemu: int, *, source_works: bool) -> None:
        if source_works:
            one.source_seen = self._clock()
            if qemu and not one.outgoing:  # the next migration may begin as soon as this one has ended
                one.volume.quieten(self._daemons)
        if not qemu or one.ready or one.outgoing or one.source_seen is None:
            return
        if self._clock() - one.source_seen > self._daemons.stretched(ABANDONED) and self._lives_elsewhere(one):
            _log.warning("%s: the source has given up the migration; killing the QEMU that waits for it", one.instance)
            os.kill(qemu, signal.SIGKILL)

    def _current(self, one: Guarded) -> Instance:
        found = moving.read_inventory(self._daemons).instances
        return next((other for other in found if other.id == one.instance.id), one.instance)

    def _lives_elsewhere(self, one: Guarded) -> bool:
        return self._current(one).member != self._name

    def _settle(self, one: Guarded, qemu: int) -> None:
        """Prepare a virtual machine that has started, arrived, or stayed here after a failed migration."""
        one.instance, outgoing = self._current(one), one.outgoing
        if one.instance.member != self._name:
            return
        if outgoing and outgoing.qemu == qemu:
            self._undo(one, outgoing)
        one.volume.restore_tpm(self._daemons)
        one.volume.release_variables()
        for port in reconnecting.disconnected(self._daemons, one.instance):
            reconnecting.reconnect(self._daemons, one.instance, port)
        one.volume.quieten(self._daemons)
        one.volume.empty_journal(self._daemons)
        one.prepared, one.outgoing, one.source_seen = qemu, None, None
        one.volume.publish(f"{READY} {one.failure}")

    def _undo(self, one: Guarded, outgoing: Outgoing) -> None:
        """Do this once, before anything writes to the volume here. The guest gets its network back in any case."""
        one.outgoing, one.failure = None, outgoing.failure or _target_failure(one, outgoing) or "Incus gave it up"
        _log.warning("%s keeps running here; its migration failed: %s", one.instance, one.failure)
        try:
            if not outgoing.copied:
                raise OSError("there is no copy from before the migration")  # noqa: TRY301  (one message for both)
            one.volume.restore_copy(self._daemons)
        except OSError as error:
            one.failure += f"; its configuration volume needs fsck at the next stop ({error})"
            _log.warning("%s: %s", one.instance, one.failure)

    def _after(self, seconds: float) -> float:
        return self._clock() + self._daemons.stretched(seconds)


def _target_failure(one: Guarded, outgoing: Outgoing) -> str:
    """Return the error with which the migration failed on its target, or an empty text."""
    for operation in one.operations:
        new = operation["status"] == "Failure" and operation["id"] not in outgoing.earlier
        if new and operation["description"] == _RECEIVING:
            return f"{operation['location']}: {moving.brief(operation['err'])}"
    return ""
