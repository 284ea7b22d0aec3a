"""The exporter's HTTP server. Each collector runs in its own thread, so that a hung daemon blocks no other metrics.

GET  /metrics       the most recently collected metrics
GET  /incus         the metrics that Incus reports for this host's instances
POST /send/CHANNEL  delivers a notification from Alertmanager
GET  /signals       what makes the examiner pause, or examine the cluster early
GET  /trials        the result of the last test notification on each channel
"""

import json
import logging
import socket
import threading
from collections.abc import Callable, Iterator
from http import HTTPStatus
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

from meshctl.agent.observer import record
from meshctl.agent.system import System

from . import findings, host, messages, network, storage
from .outdated import is_outdated
from .sample import Settings, sample

Subject = Callable[[Settings, System], Iterator[str]]

EVERY: dict[Subject, int] = {
    **dict.fromkeys((network.links, network.frr, storage.ceph, host.incus, host.instances), 20),
    host.observations: 5,
    findings.examined: 5,
    host.ups: 10,
}
"""The interval in seconds at which each collector runs."""
SIGNALS = tuple(f"meshctl_{name}{{" for name in ("link_up", "adjacency_up", "ceph_check", "incus_member", "answers"))
"""The beginnings of the samples whose change makes the examiner examine the cluster early."""
AGAIN = 5
"""The delay in seconds before a failed collector runs again."""
HEARTBEAT_FAILURE = 120
"""The seconds for which a failed heartbeat counts. Once a peer has succeeded, this host makes no further attempt."""
_POLL = 30

_log = logging.getLogger(__name__)


class Exporter(ThreadingTCPServer):
    """The HTTP server that listens on the host's mesh loopback address. `secrets` is keyed by notification channel."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, system: System, settings: Settings, secrets: Settings) -> None:
        self.address_family = socket.AF_INET6 if ":" in settings["address"] else socket.AF_INET
        super().__init__((settings["address"], settings["port"]), _Request)
        self.settings, self._secrets, self.system = settings, secrets, system
        self._seen = {"start": sample("start_timestamp_seconds", system.date())}
        self._failures: dict[str, str] = {}
        self._last_heartbeat = system.monotonic()
        self.trials: dict[str, tuple[str, str]] = {}

    def collect(self, subject: Subject) -> bool:
        """Run a collector, replace its previous metrics, and return whether it succeeded."""
        name, lines, failure = subject.__name__, "", ""
        try:
            lines = "".join(subject(self.settings, self.system))
        except Exception as error:  # noqa: BLE001  (any error must become a metric and not kill the thread)
            failure = repr(error)
        if failure != self._failures.get(name, ""):
            _log.warning("%s: %s", name, failure or "responding again")
        self._seen[name], self._failures[name] = lines + sample("answers", not failure, subject=name), failure
        return not failure

    def collect_forever(self, subject: Subject) -> None:
        """Run a collector periodically until the process exits."""
        while True:
            self.system.sleep(EVERY[subject] if self.collect(subject) else AGAIN)

    def service_actions(self) -> None:
        """Announce the next wait for a request. `serve_forever` calls this method in each iteration."""
        self.system.watchdog.expect_wait(_POLL)

    def metrics(self) -> str:
        """Return the latest metrics of all collectors."""
        self.collect(host.own)
        if self.system.monotonic() - self._last_heartbeat > HEARTBEAT_FAILURE:
            self._seen.pop(messages.HEARTBEAT, None)
        return "".join(self._seen.copy().values())

    def signals(self) -> dict[str, object]:
        """Return what a run of meshctl is changing, and the states that change when a part of this host fails."""
        samples = "".join(self._seen.copy().values()).splitlines()
        states = [line for line in samples if line.startswith(SIGNALS)]
        if found := record.current(self.system):
            states += ["observed", *(f"{fault.issue} {fault.part}" for fault in found.faults)]
        return {"reservations": list(self.system.reservations()), "states": sorted(states)}

    def send(self, kind: str, notification: dict[str, Any]) -> str:
        """Send a notification and return the error text, or "" on success. Alertmanager retries after an error."""
        try:
            channel = {"url": self._secrets.get(f"{kind}.url"), **self.settings["channels"][kind]}
            messages.send(kind, channel, self._secrets.get(kind, ""), notification)
            failure = ""
        except (OSError, HTTPException) as error:
            _log.warning("could not send a notification through %s: %s", kind, failure := str(error) or repr(error))
        if kind == messages.HEARTBEAT:
            self._last_heartbeat = self.system.monotonic()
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
        elif self.path == "/signals":
            self._answer(HTTPStatus.OK, json.dumps(self.server.signals()))
        elif self.path == "/trials":
            self._answer(HTTPStatus.OK, json.dumps(self.server.trials))
        elif self.path == "/incus":
            try:
                self._answer(HTTPStatus.OK, self.server.system.request("GET", "/1.0/metrics", seconds=20).decode())
            except OSError as error:
                self._answer(HTTPStatus.BAD_GATEWAY, str(error))
        else:
            self.send_error(HTTPStatus.NOT_FOUND)

    def do_POST(self) -> None:
        kind = self.path.removeprefix("/send/")
        if kind not in self.server.settings["channels"] or self.client_address[0] != self.server.settings["address"]:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        notification = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if is_outdated(notification, self.server.settings["address"], self.server.settings["alertmanager"]):
            # After this status, Alertmanager records nothing, and composes a new notification at its next turn.
            self._answer(HTTPStatus.CONFLICT, "an alert of this notification has changed")
            return
        trial = "trial" in notification["commonLabels"]
        failure = "" if trial and notification["status"] == "resolved" else self.server.send(kind, notification)
        self._answer(HTTPStatus.BAD_GATEWAY if failure and not trial else HTTPStatus.OK, failure)

    def _answer(self, status: HTTPStatus, text: str) -> None:
        self.send_response_only(status)  # Unlike send_response, this does not log the request.
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(text.encode())


def main(system: System, settings: str, secrets: str) -> None:
    """Run the exporter with the settings and the secrets in two files."""
    exporter = Exporter(system, *(json.loads(system.path(path).read_text()) for path in (settings, secrets)))
    for subject in EVERY:
        threading.Thread(target=exporter.collect_forever, args=(subject,), daemon=True).start()
    exporter.serve_forever(poll_interval=_POLL)
