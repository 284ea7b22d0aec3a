"""Keep the shares of a NAS mounted, and start the instances that have waited for them.

A share's path leads through a link that exists only while it is mounted, so nothing sees the empty mount point. That
link is created only after the mount has got the flag `nosymfollow`. This program never touches a share itself, because
that can hang.
"""

import logging
from collections.abc import Mapping, Sequence

from . import database, mount_table
from .instances import expected, marks, mobility, moving, permission
from .instances.inventory import Instance
from .instances.mobility import SHARES
from .silent_nas import SilentNas
from .system import ANSWER, System

LINKS = "/run/meshctl-shares"
NOSYMFOLLOW = "nosymfollow"
FOLLOWING = ":symfollow"
"""The suffix that marks, in this program's arguments, the name of a share whose symbolic links the host follows."""
MOUNTS = "/proc/self/mountinfo"
_POLL, _RETRY, _ASK_SYSTEMD = 2, 30, 10

_log = logging.getLogger(__name__)


def mount_point(name: str) -> str:
    return f"{SHARES}/.{name}"


def mount_unit(name: str) -> str:
    return f"{mount_point(name)[1:].replace('/', '-')}.mount"


def mount_flags(mountinfo: str) -> dict[str, list[str]]:
    """Return the flags of the topmost mount at each mount point, without the options of its file system."""
    return {row[4]: row[5].split(",") for row in mount_table.rows(mountinfo)}


def remount_command(name: str, flags: Sequence[str], *, follows_links: bool) -> list[str]:
    """Return the command that sets or clears `nosymfollow` on a mounted share, and keeps its other `flags`.

    The flag cannot be one of the mount options, because mount.cifs 7.4 passes it to the file system, which rejects it.
    """
    kept = [flag for flag in flags if flag != NOSYMFOLLOW]
    options = ",".join(["remount", "bind", *kept, "symfollow" if follows_links else NOSYMFOLLOW])
    return ["mount", "--internal-only", "--no-canonicalize", "--no-mtab", "-o", options, "none", mount_point(name)]


class Shares:
    """The shares of the host `host`. `follows_links` says for each name whether the host may follow its links."""

    def __init__(self, system: System, host: str, follows_links: Mapping[str, bool]) -> None:
        self._system, self._host, self._follows_links = system, host, follows_links
        self._next_remount = dict.fromkeys(follows_links, 0.0)
        self._returned: set[str] = set()
        self._next_attempt = 0.0
        self._silent_nas = SilentNas(system)
        self._is_stopping = False
        self._next_question = 0.0

    def check(self) -> None:
        mountinfo = mount_table.read(self._system, MOUNTS)
        self._silent_nas.remember(mountinfo)
        if self._host_is_stopping():
            self._silent_nas.cancel_overdue()
        else:
            self._keep_mounted(mount_flags(mountinfo))

    def _host_is_stopping(self) -> bool:
        if self._is_stopping or self._system.monotonic() >= self._next_question:
            self._next_question = self._system.monotonic() + _ASK_SYSTEMD
            self._is_stopping = self._system.run("systemctl", "is-system-running", check=False).strip() == "stopping"
        return self._is_stopping

    def _keep_mounted(self, mounts: Mapping[str, Sequence[str]]) -> None:
        system = self._system
        missing = {name for name in self._follows_links if mount_point(name) not in mounts}
        for name in self._follows_links:
            link = system.path(f"{LINKS}/{name}")
            if name in missing:
                link.unlink(missing_ok=True)
            elif self._set_link_flag(name, mounts[mount_point(name)]) and not link.is_symlink():
                link.symlink_to(mount_point(name))
                self._returned.add(name)
        if missing and system.monotonic() >= self._next_attempt:
            self._next_attempt = system.monotonic() + _RETRY
            system.run("systemctl", "start", "--no-block", *map(mount_unit, sorted(missing)))
        if self._returned and self._incus_has_started():
            self._start_instances()

    def _set_link_flag(self, name: str, flags: Sequence[str]) -> bool:
        """Set or clear `nosymfollow` as configured, and return whether the mount now has the right flag."""
        follows_links = self._follows_links[name]
        if (NOSYMFOLLOW not in flags) == follows_links:
            return True
        if self._system.monotonic() < self._next_remount[name]:
            return False
        try:
            self._system.run(*remount_command(name, flags, follows_links=follows_links), seconds=ANSWER)
        except OSError as error:
            _log.warning("the flag %s of the share %s could not be changed: %s", NOSYMFOLLOW, name, error)
            self._next_remount[name] = self._system.monotonic() + _RETRY
            return False
        return True

    def _incus_has_started(self) -> bool:
        """Return whether Incus has finished its own starts."""
        return self._system.run("systemctl", "is-active", "incus.service", check=False).strip() == "active"

    def _start_instances(self) -> None:
        """Start the instances whose shares have returned. A share is remembered while one of them may not start yet."""
        postponed: set[str] = set()
        for one in self._stopped_instances():
            shares = self._returned.intersection(mobility.share_of(device.settings) for device in one.devices.values())
            if not shares:
                continue
            if permission.may_start(self._system, one):
                self._start(one)
            else:
                postponed |= shares
        self._returned = postponed

    def _stopped_instances(self) -> list[Instance]:
        """Return the instances of this host that should run, but have failed to start."""
        system, found = self._system, moving.read_inventory(self._system)
        running = system.run("sh", "-c", expected.PROCESSES).split()
        failed = [row[0] for row in system.sql(database.FAILED_AT_BOOT)[0]]
        own = found.on(self._host) if found.members[self._host].serves else []
        marked = [one for one in own if one.config.get(marks.START) == marks.FAILED]
        return [*marked, *expected.missing(found, [self._host], running, failed)]

    def _start(self, instance: Instance) -> None:
        _log.warning("starting %s, because its share is mounted", instance)
        try:
            moving.start(self._system, instance)
        except OSError as error:
            _log.warning("%s does not start: %s", instance, error)


def main(system: System, host: str, *names: str) -> None:
    shares = Shares(system, host, {name.removesuffix(FOLLOWING): name.endswith(FOLLOWING) for name in names})
    while True:
        try:
            shares.check()
        except OSError as error:
            _log.warning("%s", error)
            system.sleep(_RETRY)
        system.sleep(_POLL)
