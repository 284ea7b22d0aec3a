"""`meshctl-strays.service` kills containers that keep running here although Incus has moved them to another host.

This happens when the host was cut off or hung, and other hosts took its disks on Ceph.
"""

import logging

from . import database, release
from .system import OPERATION, System

EVERY = 10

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
            return here & {name for (name,) in self._system.sql(database.containers_elsewhere(self._name))[0]}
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


def main(system: System, name: str) -> None:
    """Look for stray containers on the member `name` until the service is stopped."""
    strays = Strays(system, name)
    while True:
        strays.check()
        system.sleep(EVERY)
