"""A client in the lab's LAN that uses the guests' services four times a second, and records each failure."""

import http.client
import socket
import struct
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from itertools import groupby

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in

INTERVAL, TIMEOUT = 0.25, 2
"""A request survives one lost packet, because TCP repeats its SYN after a second."""


def fetch_page(address, path="/"):
    """Return a page of a web server, or "" if it does not answer."""
    with closing(http.client.HTTPConnection(address, timeout=TIMEOUT)) as link:
        try:
            link.request("GET", path)
            return link.getresponse().read().decode().strip()
        except (OSError, http.client.HTTPException):
            return ""


def look_up(server, name):
    """Return the IPv4 address of a name, or "" without one. Like any resolver, this asks again after silence."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    question = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)
    with socket.socket(type=socket.SOCK_DGRAM) as link:
        link.settimeout(TIMEOUT / 2)
        for _ in range(2):
            try:
                link.sendto(question, (server, 53))
                answer = link.recv(512)[len(question) :]
            except OSError:
                continue
            is_address = answer[2:4] == b"\0\1"
            return socket.inet_ntoa(answer[12:16]) if is_address else ""
    return ""


@dataclass(frozen=True)
class Outage:
    """What the client saw of one service."""

    requests: int
    failed: int
    longest: float
    """The seconds of the longest run of failed requests."""
    span: float
    """The seconds from the first failed request to the last one, which describes a service that partly works."""

    def __str__(self):
        return f"{self.failed} of {self.requests} failed, over {self.span:.1f} s, at most {self.longest:.1f} s in a row"


class LanClient:
    """`services` maps names to functions that return a true value if the service has answered."""

    def __init__(self, services):
        self._services, self._results = services, defaultdict(list)

    def add(self, name, service):
        self._services = self._services | {name: service}

    def _ask(self, name):
        began = time.monotonic()
        answer = self._services[name]()
        self._results[name].append((began, answer))

    def ask_until(self, stop):
        with ThreadPoolExecutor(max_workers=int((len(self._services) + 1) * 2 * TIMEOUT / INTERVAL)) as pool:
            while not stop.wait(INTERVAL):
                for name in self._services:
                    pool.submit(self._ask, name)

    def answers(self, name, seconds=5):
        """Return the different answers of a service in the last seconds."""
        return {answer for began, answer in list(self._results[name]) if began > time.monotonic() - seconds}

    def first_answer(self, name, since):
        """Return the seconds after which a service first answered a request that began at `since` or later."""
        return min(began for began, answer in list(self._results[name]) if answer and began >= since) - since

    def outages(self, since):
        """Wait for the open requests, and return the outage of each service from the given time on."""
        until = time.monotonic()
        time.sleep(2 * TIMEOUT)
        return {
            name: _outage(sorted(one for one in list(results) if since <= one[0] <= until))
            for name, results in list(self._results.items())
        }


def _outage(results):
    runs = [[began for began, _ in run] for answered, run in groupby(results, lambda one: bool(one[1])) if not answered]
    longest = max((run[-1] - run[0] + INTERVAL for run in runs), default=0)
    return Outage(len(results), sum(map(len, runs)), longest, runs[-1][-1] - runs[0][0] + INTERVAL if runs else 0)


@contextmanager
def lan_client(lab, services):
    """Run a client in the lab's namespace. Its threads inherit that namespace."""
    client, stop = LanClient(services), threading.Event()
    thread = threading.Thread(target=client.ask_until, args=(stop,))
    call_in(lab_namespace(lab.name), thread.start)
    try:
        yield client
    finally:
        stop.set()
        thread.join()
