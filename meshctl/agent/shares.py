"""Keep the shares of a NAS mounted, and start the instances that have waited for them.

A share's path leads through a link that exists only while it is mounted, so nothing sees the empty mount point. This
program never touches a share itself, because that can hang.
"""

import logging

from . import database, mount_table
from .instances import expected, marks, mobility, moving
from .instances.mobility import SHARES
from .system import System

LINKS = "/run/meshctl-shares"
_POLL, _RETRY = 2, 30

_log = logging.getLogger(__name__)


def mount_point(name: str) -> str:
    return f"{SHARES}/.{name}"


def mount_unit(name: str) -> str:
    return f"{mount_point(name)[1:].replace('/', '-')}.mount"


class Shares:
    """The shares of the host `host`."""

    def __init__(self, system: System, host: str, names: set[str]) -> None:
        self._system, self._host, self._names = system, host, names
        self._returned: set[str] = set()
        self._next_attempt = 0.0

    def check(self) -> None:
        system = self._system
        mounts = {row[1] for row in mount_table.rows(mount_table.read(system))}
        missing = {name for name in self._names if mount_point(name) not in mounts}
        for name in self._names:
            link = system.path(f"{LINKS}/{name}")
            if name in missing:
                link.unlink(missing_ok=True)
            elif not link.is_symlink():
                link.symlink_to(mount_point(name))
                self._returned.add(name)
        if missing and system.monotonic() >= self._next_attempt:
            self._next_attempt = system.monotonic() + _RETRY
            system.run("systemctl", "start", "--no-block", *map(mount_unit, sorted(missing)))
        if self._returned and self._may_start():
            self._start_instances()
            self._returned.clear()

    def _may_start(self) -> bool:
        """Return whether Incus has finished its own starts, and no run of meshctl changes this host."""
        state = self._system.run("systemctl", "is-active", "incus.service", check=False)
        return state.strip() == "active" and not self._system.host_reserved(self._host)

    def _start_instances(self) -> None:
        system, found = self._system, moving.read_inventory(self._system)
        running = system.run("sh", "-c", expected.PROCESSES).split()
        failed = [row[0] for row in system.sql(database.FAILED_AT_BOOT)[0]]
        own = found.on(self._host) if found.members[self._host].serves else []
        marked = [one for one in own if one.config.get(marks.START) == marks.FAILED]
        for one in (*marked, *expected.missing(found, [self._host], running, failed)):
            if any(mobility.share_of(device.settings) in self._returned for device in one.devices.values()):
                _log.warning("starting %s, because its share is mounted", one)
                try:
                    moving.start(system, one)
                except OSError as error:
                    _log.warning("%s does not start: %s", one, error)


def main(system: System, host: str, *names: str) -> None:
    shares = Shares(system, host, set(names))
    while True:
        try:
            shares.check()
        except OSError as error:
            _log.warning("%s", error)
            system.sleep(_RETRY)
        system.sleep(_POLL)
