"""`meshctl-strays.service` kills instances that keep running here although Incus has recorded another host for them.

This happens when the host was cut off or hung, and other hosts took its disks on Ceph. It also happens when the source
of a live migration fails, because only the source records the new host.
"""

import logging

from . import database, release
from .guard import volumes
from .instances import moving
from .system import OPERATION, System

EVERY = 10
ABANDONED = 20
"""The seconds for which a virtual machine must be a stray. The guard ends an aborted migration earlier."""

_log = logging.getLogger(__name__)


class Strays:
    """The search for the stray containers of one member."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name = system, name
        self._seen: set[str] = set()
        self._ended: set[str] = set()

    def check(self) -> None:
        """Kill the containers that two checks in a row found, because a container that moves is briefly nowhere."""
        before, self._seen = self._seen, self._find()
        confirmed, earlier = before & self._seen, self._ended
        self._ended = confirmed
        for name in sorted(confirmed):
            self._end(name)
        # Incus still counts their mounts, and would leave a disk mounted if its container returns and stops again.
        if confirmed and confirmed != earlier:
            self._system.run("systemctl", "restart", "incus.service", seconds=OPERATION, check=False)

    def _find(self) -> set[str]:
        """Return the local containers that belong to another member. There are none while Incus does not answer."""
        if not (here := release.running_containers(self._system)):
            return set()
        try:
            return here & {name for (name,) in self._system.sql(database.instances_elsewhere(self._name))[0]}
        except OSError:
            return set()

    def _end(self, name: str) -> None:
        _log.warning("%s runs on another host now: stopped here, where its disk was taken away", name)
        try:
            release.kill_container(self._system, name)
            for mount in (one for one in release.mounts(self._system) if one.place.endswith(f"/containers/{name}")):
                release.unmount(self._system, mount)
                if mount.device.startswith("/dev/rbd"):
                    release.unmap(self._system, mount.device)
        except OSError as error:
            _log.warning("the disk of %s could not be closed: %s", name, error)
        release.unplug(self._system)


class StrayMachines:
    """The search for the stray virtual machines of one member."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name = system, name
        self._since: dict[str, float] = {}

    def check(self) -> None:
        """Kill the virtual machines that all checks have found for `ABANDONED` seconds, and close their disks."""
        now = self._system.monotonic()
        self._since = {name: self._since.get(name, now) for name in self._find()}
        if due := [name for name, since in self._since.items() if now - since >= self._system.stretched(ABANDONED)]:
            # Incus would otherwise record that the instance has stopped, and healing would not start it.
            self._system.kill_incus()
        for name in due:
            _log.warning("%s belongs to another host and is not migrating, so its copy on this host is killed", name)
            del self._since[name]
            try:
                release.close_machine(self._system, name)
            except OSError as error:
                _log.warning("the disks of %s could not be closed: %s", name, error)

    def _find(self) -> set[str]:
        """Return the virtual machines of other members whose volume is mounted here, unless they are migrating."""
        if not (here := {volume.name for volume in volumes.mounted(self._system)}):
            return set()
        try:
            foreign = here & {name for (name,) in self._system.sql(database.instances_elsewhere(self._name))[0]}
            return foreign and foreign - self._migrating()
        except OSError:
            return set()

    def _migrating(self) -> set[str]:
        """Return the instances of all members that are the source of a migration."""
        running = (one for one in moving.operations(self._system) if one["status"] == "Running")
        sources = {one["location"] for one in running if one["description"] == moving.MIGRATING}
        return {one.directory for one in moving.read_inventory(self._system).instances if one.member in sources}


def main(system: System, name: str) -> None:
    """Look for stray instances on the member `name` until the service is stopped."""
    containers, machines = Strays(system, name), StrayMachines(system, name)
    while True:
        containers.check()
        machines.check()
        system.sleep(EVERY)
