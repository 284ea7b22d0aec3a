"""How meshctl's own services speak to the daemons of their host. Whatever fails raises OSError.

This file runs on hosts (`resident.py`): Python 3.10 and its standard library alone.
"""

import http.client
import json
import socket
import subprocess
import time
from contextlib import closing
from pathlib import Path
from typing import Any

INCUS = "/var/lib/incus/unix.socket"
CEPH = "/usr/local/lib/meshctl/ceph-ask"
HOLDER = Path("/run/meshctl/holder")
PASSIVE = Path("/run/meshctl/passive")
"""A copy of HOLDER while that run only waits or reads (meshctl/services/passive.py)."""
HEALING = "/run/meshctl-healing/state"
"""A word for how the healing agent finds its host, and why."""
TIMERS = "meshctl/timers/"
"""Before the config-key of each timer (roles/timers/record.py)."""

ANSWER = 5
"""Seconds for a question."""
OPERATION = 1800
"""Seconds for instances to move, or to start."""
LOCKED = 30
"""Seconds for which statements are repeated while Incus' database is busy."""


def database_is_busy(error: str) -> bool:
    """Return whether Incus would repeat a transaction of its own after this error. It does not repeat raw SQL."""
    return "database is locked" in error or "checkpoint in progress" in error


def operated() -> bool:
    """Return whether a run of meshctl is changing the cluster, so that healing and new alerts wait."""
    try:
        return lock_is_held() and PASSIVE.read_bytes() != HOLDER.read_bytes()
    except FileNotFoundError:
        return lock_is_held()


def lock_is_held() -> bool:
    """Whether a run of meshctl holds this host's lock (meshctl/host/lockscripts.py)."""
    try:
        _, pid, start = HOLDER.read_text().split()[:3]
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[19] == start
    except (FileNotFoundError, ProcessLookupError):
        return False


class Daemons:
    """`slow` stretches every deadline."""

    def __init__(self, slow: float) -> None:
        self._slow = slow

    def stretched(self, seconds: float) -> float:
        """Return how long a deadline is on these hosts."""
        return seconds * self._slow

    def request(self, method: str, path: str, body: object = None, seconds: float = ANSWER) -> bytes:
        """What Incus answers. Its socket would start a daemon that somebody has stopped."""
        if not Path("/run/systemd/units/invocation:incus.service").is_symlink():
            raise OSError("incus.service doesn't run")
        with closing(http.client.HTTPConnection("incus")) as link:
            link.sock = socket.socket(socket.AF_UNIX)
            link.sock.settimeout(seconds * self._slow)
            link.sock.connect(INCUS)
            try:
                link.request(method, path, None if body is None else json.dumps(body))
                return link.getresponse().read()
            except (http.client.HTTPException, OSError) as error:
                raise OSError(f"Incus, {path}: {error}") from error

    def incus(self, method: str, path: str, body: object = None, seconds: float = OPERATION) -> Any:
        """A request, and the end of the operation that it starts."""
        told = json.loads(self.request(method, path, body, seconds))
        failed = told.get("error")
        if told["type"] == "async":
            failed = self.incus("GET", f"/1.0/operations/{told['metadata']['id']}/wait", seconds=seconds)["err"]
        if failed:
            raise OSError(f"Incus: {failed}")
        return told["metadata"]

    def begin(self, method: str, path: str, body: object, seconds: float) -> str:
        """Send a request that starts an operation, and return the operation's id."""
        told = json.loads(self.request(method, path, body, seconds))
        if told.get("error"):
            raise OSError(f"Incus: {told['error']}")
        return str(told["metadata"]["id"])

    def wait(self, operation: str, seconds: int) -> Any:
        """Wait for an operation at most so long, and return it. Its status is Running when it has not ended."""
        path = f"/1.0/operations/{operation}"
        self.request("GET", f"{path}/wait?timeout={seconds}", seconds=seconds + 60)  # 6.0 reports a timeout as an error
        seen = self.incus("GET", path, seconds=60)
        if seen["err"]:
            raise OSError(f"Incus: {seen['err']}")
        return seen

    def sql(self, *statements: str) -> list[list[Any]]:
        """The rows of each, as `incus admin sql global` gets them: the API hides what offline members have.

        The statements must be idempotent, because all are repeated while the database is busy.
        """
        body = {"database": "global", "query": ";".join(statements)}
        deadline = time.monotonic() + self.stretched(LOCKED)
        while True:
            try:
                return [one["rows"] or [] for one in self.incus("POST", "/internal/sql", body, ANSWER)["Results"]]
            except OSError as error:
                if not database_is_busy(str(error)) or time.monotonic() > deadline:
                    raise
            time.sleep(0.1)

    def ceph(self, *commands: dict[str, Any]) -> list[Any]:
        """The monitors' answers, in one session. Nothing is sent after a change that failed."""
        seconds = str(round(ANSWER * self._slow))
        answers = json.loads(self.run(CEPH, seconds, *map(json.dumps, commands)))
        for command, answer in zip(commands, answers, strict=False):
            if answer["status"]:
                raise OSError(f"ceph {command['prefix']}: {answer['error']}")
        return [json.loads(answer["output"] or "null") for answer in answers]

    def run(self, *argv: str, seconds: float = 60) -> str:
        """What a program prints."""
        try:
            done = subprocess.run(argv, capture_output=True, text=True, timeout=seconds * self._slow, check=False)
        except subprocess.TimeoutExpired as error:
            raise OSError(f"{argv[0]} did not end in {error.timeout:g} s") from error
        if done.returncode:
            raise OSError(done.stderr.strip().rpartition("\n")[2] or f"{argv[0]} ended with {done.returncode}")
        return done.stdout

    def reaches(self, *target: str) -> bool:
        """Whether a host's kernel answers a ping."""
        try:
            self.run("ping", "-nqc1", "-i0.5", "-w2", *target)
        except OSError:
            return False
        return True
