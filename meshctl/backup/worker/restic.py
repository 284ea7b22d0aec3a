"""Run restic with the credentials of a repository, and end it when it makes no progress."""

import hashlib
import json
import os
import re
import shlex
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, cast
from urllib.parse import quote

from . import mounts
from .events import TaskError, report
from .ownership import return_to_owner

STALL = 1800
"""The seconds after which a lack of progress ends a task. restic itself repeats a failed request for 15 minutes."""
_PROGRESS = 1 << 18
"""The number of bytes that a process must read to count as making progress."""
_LOG_CHUNK = 1 << 20
_WRITING = {"backup", "prune", "repair", "rebuild-index"}
_SSH = ("/usr/bin/ssh", "-oBatchMode=yes", "-oConnectTimeout=20", "-oServerAliveInterval=30")
_SSH_FILES = {"ssh_key": "-oIdentityFile=", "known_hosts": "-oUserKnownHostsFile="}


@dataclass
class Restic:
    """The restic command for one repository."""

    options: list[str]
    environment: dict[str, str]
    cache: Path
    stall: float = STALL
    keeps_owner: bool = False
    """Whether the files that root writes in a directory are given to the owner of the repository."""

    @contextmanager
    def running(
        self, *words: str, stdin: IO[bytes] | None = None, within: object = "/", warn: Callable[[str], object] = bool
    ) -> Iterator[IO[bytes]]:
        """Yield the output of a command. Raises TaskError unless it succeeds, also for an incomplete snapshot.

        After a success, `warn` receives what the command has written to its standard error.
        """
        # Python's own `cwd` could wait for a FUSE server in this process while it holds the interpreter's lock.
        argv, stalled = ["env", "-C", str(within), "restic", *self.options, *words], threading.Event()
        with (
            self._keeping_owner(words[0]),
            tempfile.TemporaryFile() as errors,
            subprocess.Popen(argv, stdin=stdin, stdout=subprocess.PIPE, stderr=errors, env=self.environment) as process,
        ):
            threading.Thread(target=_end_if_stalled, args=(process, self.stall, stalled), daemon=True).start()
            threading.Thread(target=_report_errors, args=(process, errors), daemon=True).start()
            try:
                yield cast("IO[bytes]", process.stdout)
            except BaseException:  # An interruption must end restic too.
                process.send_signal(signal.SIGINT)
                process.communicate(timeout=60)  # restic removes its lock meanwhile.
                raise
            process.communicate(timeout=STALL)
            errors.seek(0)
            log = errors.read().decode(errors="replace")
            if process.returncode:
                why = f"made no progress for {self.stall:g} s" if stalled.is_set() else "failed"
                raise ResticError(f"restic {words[0]} {why}", log)
            warn(log)

    @contextmanager
    def _keeping_owner(self, command: str) -> Iterator[None]:
        try:
            yield
        finally:
            if self.keeps_owner and command in _WRITING:
                return_to_owner(self.environment["RESTIC_REPOSITORY"])

    def run(self, *words: str) -> bytes:
        with self.running(*words) as output:
            return output.read()

    def read_json(self, snapshot: str, path: str) -> Any:
        return json.loads(self.run("dump", "--no-lock", snapshot, path))

    def backup(
        self, tags: Sequence[str], *words: str, watch: Callable[[Mapping[str, Any]], object] = bool, **where: Any
    ) -> dict[str, Any]:
        """Write a snapshot, and return its id and size. `watch` receives each of restic's reports."""
        summary: dict[str, Any] = {}
        with self.running("backup", "--json", *(f"--tag={tag}" for tag in tags), *words, **where) as output:
            for event in (json.loads(line) for line in output if line.startswith(b"{")):
                watch(event)
                summary = event if event["message_type"] == "summary" else summary
        added = summary.get("data_added_packed", summary["data_added"])
        return {"id": summary["snapshot_id"], "size": summary["total_bytes_processed"], "added": added}

    def store(self, tags: Sequence[str], name: str, content: bytes) -> dict[str, Any]:
        """Write a snapshot that has one small file."""
        with tempfile.TemporaryFile() as file:
            file.write(content)
            file.seek(0)
            return self.backup(tags, "--stdin", f"--stdin-filename={name}", "--force", stdin=file)

    @contextmanager
    def mounted(self) -> Iterator[Path]:
        """Yield a directory that has each snapshot under its full id. Only the parts that are read are downloaded."""
        with mounts.mount_point() as point:
            argv = ["restic", *self.options, "mount", "--no-lock", "--no-default-permissions", "--path-template=%I"]
            with mounts.served([*argv, str(point)], point, self.environment, _report_errors) as process:
                threading.Thread(target=_end_if_stalled, args=(process, STALL, threading.Event()), daemon=True).start()
                yield point


class ResticError(TaskError):
    """restic has failed. `log` has all its messages."""

    def __init__(self, what: str, log: str) -> None:
        self.log = _without_logins(log)
        distinct = list(dict.fromkeys(_messages(self.log)))
        first, last = " / ".join(distinct[:3])[:600], distinct[3:][-1:]  # The last line says why restic has given up.
        super().__init__(f"{what}: {' / '.join([first, *last])[:900]}".removesuffix(": "))


def _without_logins(log: str) -> str:
    return re.sub(r"(://[^/:@\s]*):[^@\s]*@", r"\1:***@", log)


def _messages(log: str) -> list[str]:
    """Return the lines of a log, without those of a stack trace."""
    return [_message(line) for line in log.splitlines() if not re.match(r"\s|$|[\w./*()-]+$", line)]


def _report_errors(process: "subprocess.Popen[bytes]", log: IO[bytes]) -> None:
    """Tell the controller the last error of a process that still runs, as restic does while it repeats a request."""
    offset = 0
    with suppress(OSError, ValueError):  # The log is closed when the process has ended.
        while process.returncode is None:
            time.sleep(1)  # A file can only be polled.
            lines, newline, _ = os.pread(log.fileno(), _LOG_CHUNK, offset).rpartition(b"\n")
            offset += len(lines + newline)
            if messages := _messages(_without_logins(lines.decode(errors="replace"))):
                report(last_error=messages[-1])


def _message(line: str) -> str:
    with suppress(ValueError, KeyError, TypeError, AttributeError):  # Only some of restic's errors are JSON.
        event = json.loads(line)
        line = event.get("message") or event["error"]["message"]
    return " ".join(re.sub(r", retrying after \S+:", ":", line).split())


def _end_if_stalled(process: "subprocess.Popen[bytes]", seconds: float, stalled: threading.Event) -> None:
    """Watch how much a process reads. An upload counts too, because restic reads each pack from a temporary file."""
    mark, since = 0, time.monotonic()
    with suppress(OSError):  # The process has ended.
        while process.returncode is None:
            if (read := int(Path(f"/proc/{process.pid}/io").read_text().split()[1])) > mark + _PROGRESS:
                mark, since = read, time.monotonic()
            elif time.monotonic() - since > seconds:
                stalled.set()
                process.kill()
            time.sleep(1)  # The counter can only be polled.


def _url(location: str, variables: Mapping[str, str]) -> str:
    """Add the login of a rest-server to its URL, because restic before 0.16.1 ignores these variables."""
    login = [quote(variables.get(f"RESTIC_REST_{name}", ""), safe="") for name in ("USERNAME", "PASSWORD")]
    return location.replace("://", f"://{':'.join(login)}@", 1) if login[0] and location[:5] == "rest:" else location


def _write_files(files: Mapping[str, str], private: Path, cache: Path) -> dict[str, str]:
    """Write the files with credentials, and return the variables that lead to them."""
    for name, content in files.items():
        (private / name).write_text(content)
    options = (f"{option}{private / name}" for name, option in _SSH_FILES.items() if name in files)
    ssh = f'#!/bin/sh\nexec {shlex.join(_SSH)} $MESHCTL_SSH_OPTIONS "$@"\n'
    path = f"{_cached(cache, 'ssh', ssh).parent}:{os.environ['PATH']}"  # /run may forbid programs.
    variables = {"PATH": path, "MESHCTL_SSH_OPTIONS": " ".join(options)}
    if config := files.get("rclone_config"):  # rclone saves renewed tokens in this copy.
        variables["RCLONE_CONFIG"] = str(_cached(cache, "rclone.conf", config))
    if "known_hosts" in files:
        variables["RCLONE_SFTP_KNOWN_HOSTS_FILE"] = str(private / "known_hosts")
    return variables


def _cached(cache: Path, name: str, content: str) -> Path:
    file = cache / hashlib.sha256(content.encode()).hexdigest()[:16] / name
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        draft = file.with_suffix(f".{os.getpid()}")
        draft.write_text(content)
        draft.chmod(0o700)
        draft.replace(file)
    return file


@contextmanager
def connect(access: Mapping[str, Any]) -> Iterator[Restic]:
    """Yield the command for the `Access` of `meshctl/backup/repository/access.py`."""
    cache = Path(os.environ["MESHCTL_CACHE"])
    with tempfile.TemporaryDirectory(prefix="meshctl-restic-") as private:
        environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("RESTIC_")},
            **access["variables"],
            **_write_files(access["files"], Path(private), cache),
            "RESTIC_REPOSITORY": _url(access["location"], access["variables"]),
            "RESTIC_PASSWORD": access["password"],
            "RESTIC_CACHE_DIR": str(cache / "restic"),
            "RESTIC_PROGRESS_FPS": "1",
            "TMPDIR": str(cache),
        }
        options = []
        if "ca_certificate" in access["files"]:
            options.append(f"--cacert={private}/ca_certificate")
        if access["limit"]:
            options.append(f"--limit-upload={max(1, access['limit'] >> 10)}")
        yield Restic(options, environment, cache)
