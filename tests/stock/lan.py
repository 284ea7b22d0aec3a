"""The LAN of the stock host: a network namespace whose router serves DHCP and relays Debian's packages.

The namespace has no route to any other network. meshctl runs inside it, as on a laptop in that LAN.
"""

import asyncio
import os
import shutil
import subprocess
import threading
import urllib.error
import urllib.request
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from meshctl.lab.image import mirror
from meshctl.lab.image.recipe import RELEASE
from meshctl.lab.network.netns import call_in
from tests.qemu import network_namespace

NAMESPACE = f"meshctl-stock-{os.getpid()}"
IN_LAN = ("ip", "netns", "exec", NAMESPACE)
PORT, SECOND_PORT = "port1", "port2"
ROUTER, ADDRESS, MAC = "192.0.2.1", "192.0.2.11", "52:54:00:00:02:11"
SECOND_MAC = "52:54:00:00:03:11"

_LINKS = f"""link set lo up
link add lan type bridge
address add {ROUTER}/24 dev lan
link set lan up
tuntap add {PORT} mode tap
link set {PORT} master lan up
"""

_DHCP = f"""interface lan
start 192.0.2.100
end 192.0.2.150
static_lease {MAC} {ADDRESS}
option subnet 255.255.255.0
option router {ROUTER}
option dns {ROUTER}
"""


def mirrors():
    """Return the URI of this machine's mirror for each suite of the release."""
    lines = [line.split() for line in asyncio.run(mirror.sources(RELEASE)).splitlines()]
    return {suite: uri for _, _, uri, suite, _ in lines} or {RELEASE: "http://deb.debian.org/debian/"}


class MirrorRelay(BaseHTTPRequestHandler):
    """Answer a request for /SUITE/PATH with that file from this machine's mirror."""

    def do_GET(self):
        suite, _, path = self.path.lstrip("/").partition("/")
        if suite not in self.server.mirrors:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        uri = f"{self.server.mirrors[suite].rstrip('/')}/{path}"
        try:
            response = urllib.request.urlopen(uri, timeout=120)  # noqa: S310  (a mirror that APT uses here)
        except urllib.error.HTTPError as error:
            error.close()
            self.send_error(error.code)
            return
        with response:
            self.send_response(HTTPStatus.OK)
            if length := response.headers["Content-Length"]:
                self.send_header("Content-Length", length)
            self.end_headers()
            shutil.copyfileobj(response, self.wfile)

    def log_message(self, *_):
        """Keep the requests out of the test's output. APT reports those that fail."""


@contextmanager
def connected(folder: Path):
    """Create the LAN, and remove it afterwards. The DHCP server keeps its log and its leases in the folder."""
    with network_namespace(NAMESPACE, _LINKS), _dhcp_server(folder), _mirror_relay():
        yield


@contextmanager
def _dhcp_server(folder):
    leases, configuration = folder / "udhcpd.leases", folder / "udhcpd.conf"
    leases.write_text("")
    configuration.write_text(f"{_DHCP}lease_file {leases}\n")
    with (
        (folder / "udhcpd.log").open("a") as log,
        subprocess.Popen([*IN_LAN, "busybox", "udhcpd", "-f", configuration], stdout=log, stderr=log) as server,
    ):
        try:
            yield
        finally:
            server.terminate()


@contextmanager
def _mirror_relay():
    """Listen inside the LAN. The threads that fetch the files stay in this machine's own network."""
    with call_in(NAMESPACE, lambda: ThreadingHTTPServer((ROUTER, 80), MirrorRelay)) as server:
        server.mirrors = mirrors()
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()
