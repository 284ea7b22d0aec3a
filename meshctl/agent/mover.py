"""Move, stop or start one instance during maintenance or a shutdown, and write the outcome to a file.

This program runs as a transient unit on the instance's host, so it finishes even if meshctl is interrupted.
"""

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass

from meshctl.agent.instances import leaving, moving, stop_order
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.system import System

from .guard import volumes

OUTCOMES = "/run/meshctl-moves"

PROVE_MAPPING = "map"
"""The action that checks whether the host can map an RBD image. It does not involve an instance."""

GUARD = 180
"""The timeout in seconds for the migration monitor to prepare a VM, or to recover it after a failed migration."""
CONNECTED = 120
"""The timeout in seconds for Incus to reconnect to a member that is back online.

Incus does not reconnect until the next heartbeat.
"""
CRASHED = "the VM stopped during the migration and was started again"
"""The end of the error after a live migration that failed so late that the source had already ended its QEMU."""
_NOT_CONNECTED = ("Server isn't ready yet", "Missing event connection")
_STARTED_MEANWHILE = "The instance is already running"
"""The answer of an Incus that has just booted, and has started the instance itself while the request was waiting."""


@dataclass
class Outcome:
    """The result of migrating, stopping or starting an instance. meshctl reads the result from a file on the host."""

    error: str = ""
    killed: bool = False
    """Whether the instance was killed because it did not shut down in time."""
    state_error: str = ""
    """The error of Incus, if a stateful stop failed and the guest was shut down instead."""


class Mover:
    """The actions that move, stop or start one instance. Each method raises OSError if it fails."""

    def __init__(self, system: System, instance: Instance, *, guarded: bool) -> None:
        self._system, self._instance, self._guarded = system, instance, guarded
        self.outcome = Outcome()

    def stop(self) -> None:
        """Take the instance out of its load balancers, stop it, and record that it must be started again later."""
        with leaving.withdrawn(self._system, self._instance.config.get("volatile.uuid", "")):
            self._record(moving.stop(self._system, self._instance))

    def shut_down(self) -> None:
        """Stop the instance before its host is powered off, and record that it must be started again later."""
        self._record(moving.stop(self._system, self._instance, stop_order.action(self._instance)))

    def _record(self, stop: moving.Stop) -> None:
        self.outcome.killed, self.outcome.state_error = stop.killed, stop.state_error

    def start(self) -> None:
        """Start the instance on its current host."""
        moving.forget_origin_at_home(self._system, self._instance)
        try:
            moving.start_or_mark(self._system, self._instance)
        except OSError as error:
            if _STARTED_MEANWHILE not in str(error):
                raise
            moving.start(self._system, self._instance)  # This only records that the instance runs.

    def restart(self, target: str) -> None:
        """Stop the instance, move it to `target`, and start it if it was running.

        If the move or the start fails, the instance is left stopped on its original host.
        """
        self._await_target(target)
        source = self._instance.member
        runs = self._instance.resumes or not moving.is_stopped(self._system, self._instance)
        self.stop()
        moving.move(self._system, self._instance, target, live=False)
        try:
            if runs:
                moving.start(self._system, self._instance)
        except OSError as error:
            if not moving.is_stopped(self._system, self._instance):
                raise OSError(f"the instance runs on {target}, but its state could not be recorded: {error}") from error
            moving.move(self._system, self._instance, source, live=False)
            raise OSError(f"the instance does not start on the target: {moving.brief(str(error))}") from error

    def live(self, target: str) -> None:
        """Live-migrate the VM. If that fails, wait until `meshctl-instances.service` has recovered the VM."""
        self._await_target(target)
        earlier = self._await_guard()
        try:
            moving.move(self._system, self._instance, target, live=True)
        except OSError as error:
            failure = self._await_guard()
            rejected = failure == earlier and str(error).startswith("Incus: ")
            if rejected or not failure:  # The guard records no reason for a migration that never began.
                failure = moving.brief(str(error))
            if moving.is_stopped(self._system, self._instance):
                self.start()
                raise OSError(f"{failure}; {CRASHED}") from error
            raise OSError(failure) from error

    def _await_target(self, target: str) -> None:
        """Wait until Incus forwards requests to the target.

        Until then, Incus can move an instance to the target but cannot start it there.
        """
        self._system.retry(
            lambda: self._system.incus("GET", f"/1.0?target={target}", seconds=CONNECTED),
            CONNECTED,
            lambda error: any(words in error for words in _NOT_CONNECTED),
        )

    def _await_guard(self) -> str:
        """Wait until the VM's configuration volume is either prepared for a migration or unmounted.

        Return the reason why the last migration failed, or "" if no failure is recorded.
        """
        deadline = self._system.monotonic() + self._system.stretched(GUARD)
        while self._guarded and (
            own := [v for v in volumes.mounted(self._system) if v.name == self._instance.directory]
        ):
            with suppress(FileNotFoundError):  # The guard has not noticed the volume yet.
                state, _, failure = own[0].state_file.read_text().partition(" ")
                if state == volumes.READY:
                    return failure
            if self._system.monotonic() > deadline:
                raise OSError("the VM's configuration volume is not ready; see `journalctl -u meshctl-instances`")
            self._system.sleep(0.1)
        return ""


def handle(system: System, action: str, number: int, *target: str) -> Outcome:
    """Perform an action on the instance with the ID `number`, and return the outcome."""
    mover = None
    try:
        if action == PROVE_MAPPING:
            moving.prove_mapping(system)
        inventory = moving.read_inventory(system)
        for one in (one for one in inventory.instances if one.id == number):  # A user may have deleted the instance.
            mover = Mover(system, one, guarded=inventory.on_ceph(one.root_pool))
            actions: dict[str, Callable[..., None]] = {
                "stop": mover.stop,
                "shut-down": mover.shut_down,
                "start": mover.start,
                "restart": mover.restart,
                "live": mover.live,
            }
            actions[action](*target)
    except OSError as error:
        return Outcome(moving.brief(str(error)), killed=bool(mover and mover.outcome.killed))
    return mover.outcome if mover else Outcome()


def main(system: System, action: str, number: str, *target: str) -> None:
    """Perform an action, and write its outcome as JSON to a file that is named after the instance's ID."""
    file = system.path(OUTCOMES) / number
    file.parent.mkdir(exist_ok=True)
    file.unlink(missing_ok=True)
    file.write_text(json.dumps(asdict(handle(system, action, int(number), *target))))
