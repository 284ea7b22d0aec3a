"""The exporter: every subject is looked at in a thread of its own, so that a daemon that hangs hides no other.

GET  /metrics       what was seen last
GET  /incus         Incus' own metrics of this host's instances
POST /send/CHANNEL  a notification of Alertmanager
GET  /trials        how the last test message fared on each channel
"""

import json
import logging
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from http import HTTPStatus
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any

from meshctl.services.onhost import Daemons

from . import messages, network, storage, system
from .sample import Settings, sample

Subject = Callable[[Settings, Daemons], Iterator[str]]

EVERY: dict[Subject, int] = {
    **dict.fromkeys((network.links, network.frr, network.ovn, storage.ceph, system.incus), 20),
    system.instances: 20,
    system.ups: 10,
    system.names: 60,
    system.certificates: 600,
    storage.smart: 600,
}
"""Seconds between two looks."""
AGAIN = 5
"""The same after one that failed."""

_log = logging.getLogger(__name__)


class Exporter(ThreadingTCPServer):
    """On the host's loopback. `secrets`: by channel."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, settings: Settings, secrets: Settings) -> None:
        self.address_family = socket.AF_INET6 if ":" in settings["address"] else socket.AF_INET
        super().__init__((settings["address"], settings["port"]), _Request)
        self.settings, self._secrets, self.daemons = settings, secrets, Daemons(settings["slow"])
        self._seen: dict[str, str] = {}
        self._failures: dict[str, str] = {}
        self.trials: dict[str, tuple[str, str]] = {}

    def look(self, subject: Subject) -> bool:
        """Whether it answered. Nothing of an earlier look stays."""
        name, lines, failure = subject.__name__, "", ""
        try:
            lines = "".join(subject(self.settings, self.daemons))
        except Exception as error:  # noqa: BLE001  (an alert, whatever it is; a thread that ended would say nothing)
            failure = repr(error)
        if failure != self._failures.get(name, ""):
            _log.warning("%s: %s", name, failure or "answers again")
        self._seen[name], self._failures[name] = lines + sample("answers", not failure, subject=name), failure
        return not failure

    def keep_looking(self, subject: Subject) -> None:
        """For ever."""
        while True:
            time.sleep(EVERY[subject] if self.look(subject) else AGAIN)

    def metrics(self) -> str:
        """Of all subjects."""
        self.look(system.own)
        return "".join(self._seen.copy().values())

    def send(self, kind: str, notification: dict[str, Any]) -> str:
        """Why the message was not taken; Alertmanager tries again then."""
        try:
            channel = {"url": self._secrets.get(f"{kind}.url"), **self.settings["channels"][kind]}
            messages.send(kind, channel, self._secrets.get(kind, ""), notification)
            failure = ""
        except (OSError, HTTPException) as error:
            _log.warning("no message by %s: %s", kind, failure := str(error) or repr(error))
        self._seen[kind] = sample("message_failed", bool(failure), channel=kind)
        if trial := notification["commonLabels"].get("trial"):
            self.trials[kind] = (trial, failure)
        return failure


class _Request(BaseHTTPRequestHandler):
    server: Exporter
    timeout = 30

    def do_GET(self) -> None:
        if self.path == "/metrics":
            self._answer(HTTPStatus.OK, self.server.metrics())
        elif self.path == "/trials":
            self._answer(HTTPStatus.OK, json.dumps(self.server.trials))
        elif self.path == "/incus":
            try:
                self._answer(HTTPStatus.OK, self.server.daemons.request("GET", "/1.0/metrics", seconds=20).decode())
            except OSError as error:
                self._answer(HTTPStatus.BAD_GATEWAY, str(error))
        else:
            self.send_error(HTTPStatus.NOT_FOUND)

    def do_POST(self) -> None:
        kind = self.path.removeprefix("/send/")
        if kind not in self.server.settings["channels"] or self.client_address[0] != self.server.settings["address"]:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        told = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        trial = "trial" in told["commonLabels"]
        failure = "" if trial and told["status"] == "resolved" else self.server.send(kind, told)
        self._answer(HTTPStatus.BAD_GATEWAY if failure and not trial else HTTPStatus.OK, failure)

    def _answer(self, status: HTTPStatus, text: str) -> None:
        self.send_response_only(status)  # which logs nothing
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(text.encode())


def main() -> None:
    """Arguments: the files with the settings and with the secrets."""
    logging.basicConfig(format="%(message)s")
    exporter = Exporter(*(json.loads(Path(path).read_text()) for path in sys.argv[1:]))
    for subject in EVERY:
        threading.Thread(target=exporter.keep_looking, args=(subject,), daemon=True).start()
    exporter.serve_forever(poll_interval=3600)


if __name__ == "__main__":
    main()
