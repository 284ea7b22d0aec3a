"""Run a program on a pseudo-terminal."""

import os
import pty
import subprocess
import sys
import threading
from pathlib import Path

ROOT = Path(__file__).parents[3]


PROGRAM = ("-m", "meshctl", "--state-dir", "state")


def on_terminal(words: list[str], answer: str, cwd: Path, program: tuple[str, ...] = PROGRAM) -> tuple[int, str]:
    """Exit code and everything shown, when the operator types `answer`."""
    ours, theirs = pty.openpty()
    environment = os.environ | {"TERM": "xterm-256color", "PYTHONPATH": str(ROOT)}
    argv = [sys.executable, *program, *words]
    with subprocess.Popen(argv, stdin=theirs, stdout=theirs, stderr=theirs, cwd=cwd, env=environment) as process:
        os.close(theirs)
        os.write(ours, answer.encode())
        guard = threading.Timer(120, process.kill)
        guard.start()
        shown = b"".join(iter(lambda: _read(ours), b""))
        guard.cancel()
        code = process.wait(timeout=60)
    os.close(ours)
    return code, shown.decode()


def _read(terminal: int) -> bytes:
    try:
        return os.read(terminal, 4096)
    except OSError:  # EIO: the other end is closed
        return b""
