"""The tasks that need no Ceph: restic's own commands, small files, and the streams of other programs."""

import base64
import fcntl
import json
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, cast

from .events import CHUNK, TaskError, report
from .restic import STALL, Restic

STREAM = "stream"
_INSIDE = ("ceph", "fuse.ceph", "tmpfs", "/dev/rbd")


def command(restic: Restic, words: Sequence[str], stall: float = STALL) -> str:
    """Return the output of a restic command in base64."""
    if not shutil.which("restic"):
        raise TaskError("restic is not installed")
    restic.stall = stall
    return base64.b64encode(restic.run(*words)).decode()


def store_file(restic: Restic, tags: Sequence[str], name: str, content: str) -> dict[str, Any]:
    return restic.store(tags, name, base64.b64decode(content))


def add_key(restic: Restic, password: str) -> None:
    """Let a further password open the repository."""
    with tempfile.NamedTemporaryFile("w") as file:  # Only its owner can read it, and on a host it is in /run.
        file.write(password)
        file.flush()
        restic.run("key", "add", f"--new-password-file={file.name}")


def claim(_restic: Restic, key: str) -> bool:
    """Keep other backups to a repository off this host until the worker ends, or return False if one is running."""
    with Path(tempfile.gettempdir(), f"meshctl-backup-{key}.lock").open("w") as file:
        for _ in range(10):  # A killed backup needs a moment to end.
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                report(result=True)
                signal.pause()
            time.sleep(0.5)  # flock has no timeout.
    return False


def read_clock(_restic: Restic) -> float:
    return time.time()


def is_outside(_restic: Restic, directory: str) -> bool:
    return is_external_storage(directory)


def is_external_storage(directory: str) -> bool:
    """Return whether a directory, or its nearest parent, is neither on the system disk nor on Ceph."""
    path = next(one for one in (Path(directory), *Path(directory).parents) if one.is_dir())
    listing = ["findmnt", "-rno", "FSTYPE,SOURCE", "-T", "."]
    mount = subprocess.run(listing, cwd=path, capture_output=True, text=True, timeout=60, check=True).stdout.split()
    local = {Path(one).stat().st_dev for one in ("/", "/var/lib")}
    return path.stat().st_dev not in local and not any(word.startswith(_INSIDE) for word in mount[-2:])


def _check_exit(process: "subprocess.Popen[bytes]", log: IO[bytes]) -> None:
    if status := process.wait(timeout=48 * STALL):  # Incus unpacks an export only after it has received all of it.
        log.seek(0)
        raise TaskError(log.read().decode(errors="replace").strip() or f"{process.args!r} exited with {status}")


def report_status(event: Any) -> None:
    if "bytes_done" in event:
        report(done=event["bytes_done"], total=max(event["bytes_done"], event.get("total_bytes", 0)))


def save_stream(restic: Restic, tags: Sequence[str], argv: Sequence[str]) -> dict[str, Any]:
    """Save the output of a command."""
    with tempfile.TemporaryFile() as log, subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=log) as process:
        options = ("--stdin", f"--stdin-filename={STREAM}", "--force")
        saved = restic.backup(tags, *options, stdin=process.stdout, watch=report_status)
        _check_exit(process, log)
    return saved | {"read": saved["size"]}


def load_stream(restic: Restic, snapshot: str, argv: Sequence[str]) -> None:
    """Pass a saved stream to a command, which is ended before it could take a part for the whole."""
    with (
        tempfile.TemporaryFile() as log,
        subprocess.Popen(argv, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=log) as process,
    ):
        sink = cast("IO[bytes]", process.stdin)
        try:
            with suppress(BrokenPipeError), restic.running("dump", "--no-lock", snapshot, STREAM) as output:
                shutil.copyfileobj(output, sink, CHUNK)  # After a broken pipe, the command's own error tells more.
        except TaskError:
            process.terminate()
            raise
        sink.close()
        _check_exit(process, log)


def copy_snapshots(restic: Restic, directory: str, snapshots: Sequence[str]) -> None:
    """Copy snapshots into a new local repository that has the same password."""
    variables = restic.environment
    variables |= {f"RESTIC_FROM_{name}": variables[f"RESTIC_{name}"] for name in ("REPOSITORY", "PASSWORD")}
    variables["RESTIC_REPOSITORY"] = directory
    restic.run("init", "--copy-chunker-params")
    restic.run("copy", "--no-lock", *snapshots)


def measure_snapshots(restic: Restic, snapshots: Sequence[str]) -> int:
    """Return the size of the distinct files in the snapshots."""
    return int(
        json.loads(restic.run("stats", "--no-lock", "--json", "--mode=files-by-contents", *snapshots))["total_size"]
    )


TASKS = (
    command,
    store_file,
    add_key,
    claim,
    read_clock,
    is_outside,
    save_stream,
    load_stream,
    copy_snapshots,
    measure_snapshots,
)
