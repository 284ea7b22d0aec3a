"""Handle one instance for an evacuation, a restoration or a shutdown, and write the outcome to a file.

It runs as a transient unit on the instance's host, so it ends its work also when the controller is interrupted.
Arguments: `timeouts.slow`, the action, the instance's id, and the target where there is one.
"""

import json
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from meshctl.services.instances import moving, stop_order
from meshctl.services.instances.inventory import Instance
from meshctl.services.onhost import Daemons

from . import volumes

OUTCOMES = Path("/run/meshctl-moves")

PROVE_MAPPING = "map"
"""The action that concerns the host and no instance."""

GUARD = 180
"""Seconds for the guard to prepare a virtual machine for a migration, or to recover it after one that failed."""
CONNECTED = 120
"""Seconds for this host's Incus to connect to a member that has just returned. It does so at its next heartbeat."""
_NOT_CONNECTED = ("Server isn't ready yet", "Missing event connection")


@dataclass
class Outcome:
    """The result of one action, which the controller reads from a file."""

    error: str = ""
    killed: bool = False
    """Whether it did not shut down in time."""


class Mover:
    """The actions on one instance. Each raises OSError when it fails."""

    def __init__(self, daemons: Daemons, one: Instance, *, guarded: bool) -> None:
        self._daemons, self._one, self._guarded = daemons, one, guarded
        self.outcome = Outcome()

    def stop(self) -> None:
        """Stop the instance, and leave it marked to be started again."""
        self.outcome.killed = moving.stop(self._daemons, self._one)

    def shut_down(self) -> None:
        """Stop the instance because its host is switched off, and leave it marked to be started again."""
        self.outcome.killed = moving.stop(self._daemons, self._one, stop_order.action(self._one))

    def start(self) -> None:
        """Start the instance where it is."""
        moving.forget_origin_at_home(self._daemons, self._one)
        moving.start_or_mark(self._daemons, self._one)

    def restart(self, target: str) -> None:
        """Stop the instance, move it, and start it if it ran. After a failure it waits, stopped, where it was."""
        self._await_target(target)
        source = self._one.member
        runs = self._one.resumes or not moving.is_stopped(self._daemons, self._one)
        self.stop()
        moving.move(self._daemons, self._one, target, live=False)
        try:
            if runs:
                moving.start(self._daemons, self._one)
        except OSError as error:
            if not moving.is_stopped(self._daemons, self._one):
                raise OSError(f"it runs on {target}, but that could not be recorded: {error}") from error
            moving.move(self._daemons, self._one, source, live=False)
            raise OSError(f"it does not start there: {moving.brief(str(error))}") from error

    def live(self, target: str) -> None:
        """Move the running virtual machine. After a failure, wait until the guard has recovered it."""
        self._await_target(target)
        earlier = self._await_guard()
        try:
            moving.move(self._daemons, self._one, target, live=True)
        except OSError as error:
            failure = self._await_guard()
            rejected = failure == earlier and str(error).startswith("Incus: ")
            if rejected or not failure:  # the guard has no reason for a migration that does not begin
                failure = moving.brief(str(error))
            if moving.is_stopped(self._daemons, self._one):
                self.start()
                raise OSError(f"{failure}; it stopped during the migration, and was started again") from error
            raise OSError(failure) from error

    def _await_target(self, target: str) -> None:
        """Wait until Incus forwards requests to the target. Before that it moves an instance, but cannot start it."""
        deadline = time.monotonic() + self._daemons.stretched(CONNECTED)
        while True:
            try:
                self._daemons.incus("GET", f"/1.0?target={target}", seconds=CONNECTED)
            except OSError as error:
                if not any(words in str(error) for words in _NOT_CONNECTED) or time.monotonic() > deadline:
                    raise
                time.sleep(0.5)
            else:
                return

    def _await_guard(self) -> str:
        """Wait until the volume is ready or unmounted, and return why the last migration failed."""
        deadline = time.monotonic() + self._daemons.stretched(GUARD)
        while self._guarded and self._one.directory in {volume.name for volume in volumes.mounted()}:
            with suppress(FileNotFoundError):  # the guard has yet to see the volume
                state, _, failure = volumes.state_file(self._one.directory).read_text().partition(" ")
                if state == volumes.READY:
                    return failure
            if time.monotonic() > deadline:
                raise OSError("its configuration volume is not ready; `journalctl -u meshctl-instances` says why")
            time.sleep(0.1)
        return ""


def handle(daemons: Daemons, action: str, number: int, *target: str) -> Outcome:
    """Perform an action, and return its outcome."""
    mover = None
    try:
        if action == PROVE_MAPPING:
            moving.prove_mapping(daemons)
        found = moving.read_inventory(daemons)
        for one in (one for one in found.instances if one.id == number):  # its owner may have deleted it
            mover = Mover(daemons, one, guarded=found.on_ceph(one.root_pool))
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


def main() -> None:
    """Write the outcome as JSON to the file that is named after the instance's id."""
    slow, action, number, *target = sys.argv[1:]
    OUTCOMES.mkdir(exist_ok=True)
    (OUTCOMES / number).unlink(missing_ok=True)
    outcome = handle(Daemons(float(slow)), action, int(number), *target)
    (OUTCOMES / number).write_text(json.dumps(asdict(outcome)))


if __name__ == "__main__":
    main()
