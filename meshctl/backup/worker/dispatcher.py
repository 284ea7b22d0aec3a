"""Run each requested task in a process group of its own, and end all of them when the controller is gone.

A request is a line of JSON, and an empty line shows that the controller is alive. Each line of output has the number of
a request and an event in JSON. The last event of a task is `result` or `error`.
"""

import json
import os
import select
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import import_module
from typing import Any, NoReturn

from . import browsing, buckets, cephfs, damage, disks, images, plain, repository_files
from .events import CHUNK, TaskError, report
from .restic import connect

SILENCE = 120 * int(os.environ.get("MESHCTL_SLOW", "1"))
_CLEANUP = 10
"""The seconds that interrupted tasks get to remove their locks and mounts."""
_TASKS: dict[str, Callable[..., Any]] = {
    task.__name__: task
    for module in (browsing, buckets, cephfs, damage, disks, images, plain, repository_files)
    for task in module.TASKS
}


@dataclass
class _Lines:
    """The unfinished line of a pipe."""

    rest: bytearray = field(default_factory=bytearray)

    def complete(self, data: bytes) -> list[bytearray]:
        self.rest += data
        if b"\n" not in data:
            return []
        *lines, self.rest = self.rest.split(b"\n")
        return lines


@dataclass
class _Task:
    number: int
    pid: int
    lines: _Lines = field(default_factory=_Lines)

    def signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.pid, number)


def _follow_parent(parent: int) -> None:
    while os.getppid() == parent:
        time.sleep(1)  # A dispatcher that is killed cannot tell its tasks.
    os.killpg(0, signal.SIGINT)


def _perform(request: dict[str, Any], output: int) -> NoReturn:
    try:
        os.setpgid(0, 0)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(output, 1)
        os.close(output)
        threading.Thread(target=_follow_parent, args=(os.getppid(),), daemon=True).start()
        with connect(request["access"]) as restic:
            restic.keeps_owner = request["keeps_owner"]
            result = _TASKS[request["task"]](restic, **request["arguments"])
        report(result=result)
    except (TaskError, SystemExit, OSError) as error:
        report(error=str(error))
    except Exception as error:  # noqa: BLE001  (librbd and boto3 have their own errors, which the controller reports)
        report(error=f"{type(error).__name__}: {error}")
    finally:
        os._exit(0)


def _start(request: dict[str, Any]) -> dict[int, _Task]:
    source, sink = os.pipe()
    if not (pid := os.fork()):
        os.close(source)
        _perform(request, sink)
    os.close(sink)
    return {source: _Task(request["number"], pid)}


def _collect(tasks: dict[int, _Task], pipe: int) -> bytes:
    """Return the new events of a task. The controller ignores the final error if it has got a result."""
    task = tasks[pipe]
    if not (data := os.read(pipe, CHUNK)):
        del tasks[pipe]
        os.close(pipe)
        task.signal(signal.SIGKILL)
        os.waitpid(task.pid, 0)
        return b'%d {"error": "the task was killed, perhaps for a lack of memory"}\n' % task.number
    return b"".join(b"%d %b\n" % (task.number, bytes(line)) for line in task.lines.complete(data))


def _send(data: bytes) -> None:
    sys.stdout.buffer.write(data)
    sys.stdout.buffer.flush()


def _serve(tasks: dict[int, _Task]) -> None:
    requests, heard = _Lines(), time.monotonic()
    _send(b'0 {"result": "ready"}\n')
    while time.monotonic() - heard < SILENCE:
        for pipe in select.select([0, *tasks], [], [], SILENCE)[0]:
            if pipe:
                _send(_collect(tasks, pipe))
            elif data := os.read(0, CHUNK):
                heard = time.monotonic()
                _send(b"\n")  # The controller ends a command that stays silent for hours.
                for line in filter(None, requests.complete(data)):
                    tasks |= _start(json.loads(line))
            else:
                return


def main() -> None:
    tasks: dict[int, _Task] = {}
    os.umask(0o077)
    with suppress(ImportError):  # Only hosts have it. Each task would otherwise load Ceph's libraries again.
        import_module("rbd")
    try:
        _serve(tasks)
    finally:
        for task in tasks.values():
            task.signal(signal.SIGINT)
        deadline = time.monotonic() + _CLEANUP
        while tasks and time.monotonic() < deadline:
            for pipe in select.select(tasks, [], [], 1)[0]:
                _collect(tasks, pipe)
        for task in tasks.values():
            task.signal(signal.SIGKILL)
