"""Send several Ceph commands in one session: `ceph-ask SECONDS ROUND…`.

A ROUND is the JSON object that `ceph` itself would send, for example {"prefix": "osd dump", "format": "json"}, or a
list of such objects, which are sent at the same time. "to" says to whom: "mon" (the default), "mgr", or the path of a
daemon's admin socket; "keep" names what is kept of an answer that is long or has keys in it; "data" sends standard
input along. The output is a list with the "status" (0 or a negative errno), "output" and "error" of each command.
After a round in which a change (a command without "format") failed, nothing more is sent. Where time ran out, the
errors name the monitors that are silent.
"""

from __future__ import annotations

import json
import os
import socket
import struct
import sys
import threading

TYPE_CHECKING = False  # Importing typing would delay every call.
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

TIMED_OUT = -110
MONITORS: dict[str, tuple[str, int]] = {}
"""The address and the port of each monitor. The role fills them in."""


def by_socket(path: str, command: dict[str, Any], seconds: int) -> tuple[int, bytes, str]:
    """Ask a daemon on this host. Its answer is a big-endian length and then the text."""
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(seconds)
        link.connect(path)
        link.sendall(json.dumps(command).encode() + b"\0")
        stream = link.makefile("rb")
        (size,) = struct.unpack(">I", stream.read(4))
        return 0, stream.read(size), ""


class Session:
    """One librados session, opened when the first command needs it."""

    def __init__(self, seconds: int) -> None:
        self._seconds, self._opening = seconds, threading.Lock()
        self._cluster: Any = None
        self._failure: Exception | None = None

    def _open(self) -> Any:
        import rados  # type: ignore[import-not-found]  # noqa: PLC0415  (an admin socket does not need it)

        with self._opening:
            if self._failure is not None:  # waited for once, not once for every command
                raise self._failure
            if self._cluster is None:
                limits = {"client_mount_timeout": str(self._seconds), "rados_mon_op_timeout": str(self._seconds)}
                cluster = rados.Rados(conffile="/etc/ceph/ceph.conf", name="client.admin", conf=limits)
                try:
                    cluster.connect()
                except Exception as failure:
                    self._failure = failure
                    raise
                self._cluster = cluster
        return self._cluster

    def ask(self, command: dict[str, Any]) -> dict[str, Any]:
        """Send one command, and return its answer or its error."""
        to, keep = command.get("to", "mon"), command.get("keep")
        data = sys.stdin.buffer.read() if command.get("data") else b""
        command = {name: value for name, value in command.items() if name not in {"to", "keep", "data"}}
        try:
            if to.startswith("/"):
                status, output, error = by_socket(to, command, self._seconds)
            else:
                send = self._open().mgr_command if to == "mgr" else self._open().mon_command
                status, output, error = send(json.dumps(command), data, timeout=self._seconds)
            if keep and not status:
                output = json.dumps(only(keep, json.loads(output))).encode()
        except Exception as failure:  # noqa: BLE001  (it becomes the answer)
            status, output = -abs(getattr(failure, "errno", None) or 5), b""
            error = f"{type(failure).__name__}: {failure}"
        return {"status": status, "output": output.decode(errors="replace"), "error": error}


def only(keep: list[str], answer: Any) -> Any:
    if isinstance(answer, list):
        return [only(keep, one) for one in answer]
    return {name: answer[name] for name in keep if name in answer}


def together(function: Callable[[Any], Any], items: list[Any]) -> list[Any]:
    """Call a function for all items at once, and return the results in order."""
    results = {}

    def call(index: int) -> None:
        results[index] = function(items[index])

    threads = [threading.Thread(target=call, args=(index,)) for index in range(len(items))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [results[index] for index in range(len(items))]


def silent(name: str) -> str:
    """Return the name of a monitor that is dead, hangs or is cut off, or "". A monitor greets without a quorum too."""
    try:
        with socket.create_connection(MONITORS[name], 1) as link:
            return "" if link.recv(1) else f"mon.{name}"
    except OSError:
        return f"mon.{name}"


def main() -> None:
    session, answers = Session(int(sys.argv[1])), []
    for one in map(json.loads, sys.argv[2:]):
        commands = one if isinstance(one, list) else [one]
        told = together(session.ask, commands)
        answers += told
        failed = [command for command, answer in zip(commands, told, strict=True) if answer["status"]]
        if any("format" not in command for command in failed) or any(a["status"] == TIMED_OUT for a in told):
            break
    late = [answer for answer in answers if answer["status"] == TIMED_OUT]
    names = ", ".join(filter(None, together(silent, list(MONITORS)))) if late else ""
    for answer in late if names else []:
        answer["error"] += "; silent: " + names
    sys.stdout.write(f"{json.dumps(answers)}\n")
    sys.stdout.flush()
    os._exit(0)  # closing a session that never got an answer would wait for it


if __name__ == "__main__":
    main()
