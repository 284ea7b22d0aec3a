"""Tell a crash from a shutdown inside the guest. Incus announces both with the same event."""

import fcntl
import os
import signal
import struct
from collections.abc import Iterator
from contextlib import contextmanager

from meshctl.agent.instances.inventory import Instance
from meshctl.agent.system import System

FIFO = "/run/lxc/var/lib/incus/containers/monitor-fifo"
"""The pipe to which LXC reports the containers of Incus, if it has a reader (src/lxc/monitor.c). Incus ignores it."""
MESSAGE, EXIT_CODE = struct.Struct("i256si"), 2
"""LXC's `struct lxc_msg` with its type, name and value, and the type whose value is the wait status of init."""

_CAPACITY = 1 << 20
"""The size of the pipe in bytes. LXC blocks if it is full, which takes several hundred unread starts and stops."""
_ORDERLY = frozenset({0, -signal.SIGINT, -signal.SIGHUP})
"""The exit codes of an init that has finished, powered off or rebooted. See "PID namespaces" in reboot(2)."""
_QEMU_CLEANUP = 900
"""The seconds for which the journal is searched. Incus alone waits up to five minutes for QEMU to disappear."""


class Exits:
    """The evidence of how the instances of this host have ended."""

    def __init__(self, system: System, pipe: int) -> None:
        self._system, self._pipe = system, pipe
        self._codes: dict[str, int] = {}

    def read_pipe(self) -> None:
        """Empty the pipe, and remember the last exit code of each container."""
        try:
            data = os.read(self._pipe, _CAPACITY)
        except BlockingIOError:
            return
        for kind, name, value in MESSAGE.iter_unpack(data):
            if kind == EXIT_CODE:
                code = -os.WTERMSIG(value) if os.WIFSIGNALED(value) else os.WEXITSTATUS(value)
                self._codes[name.partition(b"\0")[0].decode(errors="replace")] = code

    def crash_cause(self, instance: Instance, last_start: int) -> str:
        """Return how a stopped instance has crashed, or "" if nothing shows that it has."""
        if instance.is_vm:
            return self._machine_crash_cause(instance, last_start)
        if (code := self._codes.get(instance.directory, 0)) in _ORDERLY:
            return ""
        return f"its init was killed by signal {-code}" if code < 0 else f"its init exited with status {code}"

    def _machine_crash_cause(self, instance: Instance, last_start: int) -> str:
        """Search the logs of Incus, which warns if QEMU closes its monitor without having announced a shutdown."""
        since = max(last_start, int(self._system.date()) - _QEMU_CLEANUP)
        journal = self._system.run("journalctl", "--unit=incus.service", f"--since=@{since}", "--output=cat")
        fields = {f"instance={instance.name}", f"project={instance.project}", "reason=disconnect"}
        if any(fields <= set(line.replace('"', "").split()) for line in journal.splitlines()):
            return "QEMU ended without a shutdown"
        return ""


@contextmanager
def listening(system: System) -> Iterator[Exits]:
    """Create and open the pipe. It is also opened for writing, so that it has no end while LXC is not writing."""
    path = system.path(FIFO)
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.is_fifo():
        os.mkfifo(path, 0o600)
    pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
    try:
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _CAPACITY)
        yield Exits(system, pipe)
    finally:
        os.close(pipe)
