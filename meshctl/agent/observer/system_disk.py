"""The probe that writes to the file systems on which the daemons keep their databases."""

import errno
from concurrent.futures import Future

from meshctl.agent.system import System

from .record import Fault, Reading

FAILED, FULL = "system-disk-failed", "system-disk-full"
DIRECTORIES = ("/var/lib/ceph", "/var/lib/incus", "/var/lib/ovn")
PATIENCE = 30


class SystemDiskProbe:
    """The write runs in a thread of its own, because a hung disk may never end it."""

    def __init__(self, system: System) -> None:
        self._system, self._directory = system, DIRECTORIES[0]
        self._write: Future[None] | None = None
        self._deadline = 0.0

    def read(self) -> Reading:
        patience = self._system.stretched(PATIENCE)
        if self._write is None or self._write.done():
            self._write, self._deadline = self._system.spawn(self._write_files), self._system.monotonic() + patience
        while not self._write.done():
            if self._system.monotonic() > self._deadline:
                return self._failure(FAILED, f"a write takes more than {patience:g} s")
            self._system.sleep(0.2)
        try:
            self._write.result()
        except OSError as error:
            return self._failure(FULL if error.errno == errno.ENOSPC else FAILED, str(error.strerror))
        return Reading()

    def _write_files(self) -> None:
        paths = {name: self._system.path(name) for name in DIRECTORIES}
        for directory in {path.stat().st_dev: name for name, path in paths.items() if path.is_dir()}.values():
            self._directory = directory
            self._system.write_synced(directory)

    def _failure(self, issue: str, reason: str) -> Reading:
        evidence = f"the system disk takes no write in {self._directory}: {reason}"
        return Reading([Fault(issue, "the system disk", evidence, {"directory": self._directory})])
