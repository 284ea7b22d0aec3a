"""Monitor all live migrations of this host, and keep the guest running on the source if a migration fails.

Migrations that meshctl did not start are monitored too. Before Incus 6.0.6, the source does not notice that the target
has failed, and no version notices that the target hangs. Incus cannot cancel a live migration either. This module
therefore cancels a migration by restarting the Incus daemon. QEMU then loses its connection, aborts the migration and
resumes the guest.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from meshctl.agent.healing import facts
from meshctl.agent.instances import moving
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.system import System

from . import reconnecting
from .volumes import MOVING, READY, Volume

STALLED = 60
"""A migration is considered stalled if it sends less than 8 MiB (`PROGRESS`) in this number of seconds.

The first interval includes the time that QEMU needs to start on the target.
"""
PROGRESS = 8 << 20
GRACE = 2
"""The number of seconds that Incus gets to abort a migration by itself after the target has failed."""
ABANDONED = 10
"""The number of seconds after the source aborts a migration until the target kills its waiting QEMU process."""

_RECEIVING = "Creating instance"
_MOVES = frozenset({moving.MIGRATING, _RECEIVING, "Starting instance", "Restarting instance"})

Operation = dict[str, Any]

_log = logging.getLogger(__name__)


@dataclass
class Outgoing:
    """A live migration from this host to another host."""

    qemu: int
    earlier: frozenset[str]
    """The IDs of the operations that had already failed when this migration began."""
    sent: int = 0
    deadline: float = 0.0
    failure: str = ""
    copied: bool = False
    """Whether a copy of the VM's configuration volume was saved before the migration."""


@dataclass
class Guarded:
    """A virtual machine whose configuration volume is mounted on this host."""

    volume: Volume
    instance: Instance
    prepared: int = 0
    """The PID of QEMU at the time when the configuration volume was prepared for migration.

    The value is reset to 0 when a migration begins.
    """
    outgoing: Outgoing | None = None
    failure: str = ""
    """The reason why the virtual machine's last migration failed."""
    source_seen: float | None = None
    """The time at which an incoming migration was last seen running on its source host."""
    operations: list[Operation] = field(default_factory=list)

    @property
    def ready(self) -> bool:
        """Whether the virtual machine runs on this host and its volume is prepared for a migration."""
        return self.prepared != 0 and self.prepared == self.volume.qemu()

    def running(self) -> list[Operation]:
        """Return the running operations, on any member, that migrate, create or start this virtual machine."""
        return [one for one in self.operations if one["status"] == "Running" and one["description"] in _MOVES]


class Migrations:
    """The monitor for the live migrations to and from the cluster member `name`."""

    def __init__(self, name: str, system: System) -> None:
        self._name, self._system = name, system
        self._guarded: dict[Volume, Guarded] = {}

    def check_volumes(self, volumes: Sequence[Volume], *, alerted: bool) -> None:
        """Flush the mounted volumes and handle any migration that is in progress.

        `alerted` means that a migration may have begun. Incus is not queried while no virtual machine is moving.
        """
        for volume in self._guarded.keys() - set(volumes):
            self._guarded.pop(volume).volume.forget()
        for volume in volumes:
            if not (volume in self._guarded and self._guarded[volume].outgoing):
                self._attempt(volume, volume.flush)
        new = [volume for volume in volumes if volume not in self._guarded]
        if volumes and (alerted or new or not all(one.ready for one in self._guarded.values())):
            self._add(new)
            self._follow(moving.operations(self._system))

    def _add(self, volumes: Sequence[Volume]) -> None:
        known = {one.directory: one for one in moving.read_inventory(self._system).instances} if volumes else {}
        self._guarded |= {volume: Guarded(volume, known[volume.name]) for volume in volumes if volume.name in known}

    def _follow(self, operations: list[Operation]) -> None:
        for machine in self._guarded.values():
            machine.operations = list(moving.concerning(machine.instance, operations))
            self._attempt(machine.volume, partial(self._step, machine))
        self._cancel_if_due(operations)

    @staticmethod
    def _attempt(volume: Volume, action: Callable[[], None]) -> None:
        """Run an action and only log its failure, so that the other virtual machines are still monitored.

        The next check retries the action.
        """
        try:
            action()
        except OSError as error:
            _log.warning("%s: %s", volume.name, error)

    def _step(self, machine: Guarded) -> None:
        sources = {
            operation["location"] for operation in machine.running() if operation["description"] == moving.MIGRATING
        }
        qemu = machine.volume.qemu()
        if self._name in sources and qemu:
            machine.outgoing = machine.outgoing or self._begin(machine, qemu)
            self._watch(machine, machine.outgoing)
        elif machine.running():
            self._receive(machine, qemu, source_works=bool(sources))
        elif qemu and not machine.ready:
            self._settle(machine, qemu)

    def _begin(self, machine: Guarded, qemu: int) -> Outgoing:
        """Prepare the VM's configuration volume for an outgoing migration, and save a copy of the volume.

        No copy is saved if this service missed the start of the migration, because the target may already have written
        to the volume.
        """
        failed = frozenset(operation["id"] for operation in machine.operations if operation["status"] == "Failure")
        outgoing = machine.outgoing = Outgoing(qemu, failed, machine.volume.bytes_sent(qemu), self._after(STALLED))
        watched, machine.prepared, machine.failure = machine.ready, 0, ""
        machine.volume.publish(MOVING)
        machine.volume.prevent_writes()
        machine.volume.divert_tpm()
        machine.volume.hold_variables()
        machine.volume.flush()
        if watched or machine.source_seen is not None:
            machine.volume.keep_copy()
            outgoing.copied = True
        return outgoing

    def _watch(self, machine: Guarded, outgoing: Outgoing) -> None:
        if outgoing.failure:
            return
        if failure := _target_failure(machine, outgoing):
            outgoing.failure, outgoing.deadline = failure, self._after(GRACE)
        elif (sent := machine.volume.bytes_sent(outgoing.qemu)) >= outgoing.sent + PROGRESS:
            outgoing.sent, outgoing.deadline = sent, self._after(STALLED)
        elif self._system.monotonic() >= outgoing.deadline:
            outgoing.failure = f"the migration made no progress for {self._system.stretched(STALLED):g} s"

    def _cancel_if_due(self, operations: list[Operation]) -> None:
        """Restart Incus to cancel failed migrations, unless that would interrupt a healthy migration from this host."""
        failed = [one for one in self._guarded.values() if one.outgoing and one.outgoing.failure]
        due = [one for one in failed if one.outgoing and one.outgoing.deadline <= self._system.monotonic()]
        doomed = {operation["id"] for one in due for operation in one.running()}
        here = (one for one in operations if one["location"] == self._name and one["description"] == moving.MIGRATING)
        leaving = {operation["id"] for operation in here if operation["status"] == "Running"}
        if leaving and leaving <= doomed:
            _log.warning("restarting Incus to cancel the migration of %s", ", ".join(str(one.instance) for one in due))
            self._system.kill_incus()

    def _receive(self, machine: Guarded, qemu: int, *, source_works: bool) -> None:
        if source_works:
            machine.source_seen = self._system.monotonic()
            if qemu and not machine.outgoing:  # The next migration may begin as soon as this one has finished.
                machine.volume.prevent_writes()
        if not qemu or machine.ready or machine.outgoing or machine.source_seen is None:
            return
        abandoned = self._system.monotonic() - machine.source_seen > self._system.stretched(ABANDONED)
        if abandoned and self._source_answers(machine):
            _log.warning("%s: the source has aborted the migration; killing the waiting QEMU process", machine.instance)
            self._system.kill(qemu)

    def _current(self, machine: Guarded) -> Instance:
        instances = moving.read_inventory(self._system).instances
        return next((other for other in instances if other.id == machine.instance.id), machine.instance)

    def _source_answers(self, machine: Guarded) -> bool:
        """Return whether a virtual machine still belongs to another host, and that host answers a ping.

        When QEMU is killed, Incus may record that the guest has stopped. Only a living source corrects that record, and
        healing needs it. After the loss of the source, `strays.py` therefore ends the migration.
        """
        source = self._current(machine).member
        return source != self._name and self._system.reaches(facts.members(self._system)[source].address.strip("[]"))

    def _settle(self, machine: Guarded, qemu: int) -> None:
        """Prepare a VM for its next migration after it has started, migrated here, or failed to migrate away."""
        before, machine.instance, outgoing = machine.instance, self._current(machine), machine.outgoing
        if machine.instance.member != self._name:
            return
        if outgoing and outgoing.qemu == qemu:
            self._undo(machine, outgoing)
            reconnecting.restore_records(self._system, before, machine.instance)
        machine.volume.restore_tpm()
        machine.volume.release_variables()
        for port in reconnecting.disconnected_ports(self._system, machine.instance):
            reconnecting.reconnect(self._system, machine.instance, port)
        machine.volume.prevent_writes()
        machine.volume.empty_journal()
        machine.prepared, machine.outgoing, machine.source_seen = qemu, None, None
        machine.volume.publish(f"{READY} {machine.failure}")

    def _undo(self, machine: Guarded, outgoing: Outgoing) -> None:
        """Restore the VM's configuration volume from the saved copy after a failed migration.

        The method must run exactly once, before anything on this host writes to the volume. It records errors instead
        of raising them, so that the caller still reconnects the guest's network.
        """
        machine.outgoing, machine.failure = (
            None,
            outgoing.failure or _target_failure(machine, outgoing) or "Incus aborted it",
        )
        _log.warning("%s keeps running on this host; its migration failed: %s", machine.instance, machine.failure)
        try:
            if not outgoing.copied:
                raise OSError("no copy was saved before the migration")  # noqa: TRY301  (one message for both)
            machine.volume.restore_copy()
        except OSError as error:
            machine.failure += f"; its configuration volume needs fsck at the next stop ({error})"
            _log.warning("%s: %s", machine.instance, machine.failure)

    def _after(self, seconds: float) -> float:
        return self._system.monotonic() + self._system.stretched(seconds)


def _target_failure(machine: Guarded, outgoing: Outgoing) -> str:
    """Return the error with which the migration failed on its target, or an empty string."""
    for operation in machine.operations:
        new = operation["status"] == "Failure" and operation["id"] not in outgoing.earlier
        if new and operation["description"] == _RECEIVING:
            return f"{operation['location']}: {moving.brief(operation['err'])}"
    return ""
