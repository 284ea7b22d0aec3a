"""The servers of a site, inside a lab's management network: a signed Debian mirror, an HTTP proxy and a time server."""

import struct
import subprocess
import threading
import time
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from socketserver import BaseRequestHandler, UDPServer
from urllib.parse import urlsplit

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in

ADDRESS = "172.31.0.254"
MIRROR, PROXY = f"http://{ADDRESS}:8080", f"http://{ADDRESS}:3142"
_NTP_EPOCH = 2208988800
_PLACEHOLDER = b"Package: empty\nVersion: 1\nArchitecture: all\nFilename: pool/none\nSize: 0\n"


def build_mirror(directory, suites):
    """Create a signed archive in `directory`/debian from the package files of each suite, and return its public key."""
    archive, home = directory / "debian", directory / "gnupg"
    archive.mkdir()
    home.mkdir(mode=0o700)
    run = partial(subprocess.check_output, cwd=archive, timeout=300)
    gpg = ["gpg", "-q", "--batch", f"--homedir={home}", "--passphrase", ""]
    architecture = run(["dpkg", "--print-architecture"], text=True).strip()
    try:
        run([*gpg, "--quick-generate-key", "Test mirror", "ed25519", "sign", "never"])
        for suite, packages in suites.items():
            pool, index = archive / "pool" / suite, archive / f"dists/{suite}/main/binary-{architecture}"
            pool.mkdir(parents=True)
            index.mkdir(parents=True)
            for name, package in {package.name: package for package in packages}.items():
                (pool / name).symlink_to(package)
            listed = run(["apt-ftparchive", "--no-md5", "--no-sha1", "--no-sha512", "packages", f"pool/{suite}"])
            (index / "Packages").write_bytes(listed or _PLACEHOLDER)
            fields = {"Origin": "Debian", "Codename": suite, "Components": "main", "Architectures": architecture}
            options = [f"-oAPT::FTPArchive::Release::{name}={value}" for name, value in fields.items()]
            release = run(["apt-ftparchive", *options, "release", f"dists/{suite}"])
            (archive / f"dists/{suite}/InRelease").write_bytes(run([*gpg, "--clearsign"], input=release))
        return run([*gpg, "--armor", "--export"])
    finally:
        run(["gpgconf", f"--homedir={home}", "--kill", "gpg-agent"])


class _Files(SimpleHTTPRequestHandler):
    """Serve the mirror. A proxy request for any server gets the same files, so that nothing leaves the lab."""

    protocol_version = "HTTP/1.1"

    def translate_path(self, path):
        return super().translate_path(urlsplit(path).path)

    def log_message(self, *_):
        self.server.requests.append((self.client_address[0], self.path))


class _Time(BaseRequestHandler):
    """Answer as an NTP server of stratum 1 (RFC 5905, section 7.3)."""

    def handle(self):
        request, sock = self.request
        now = struct.pack("!Q", int((time.time() + _NTP_EPOCH) * 2**32) % 2**64)
        header = struct.pack("!BBBbII4s", 0x24, 1, request[2], -20, 0, 0, b"TEST")
        sock.sendto(header + now + request[40:48] + now + now, self.client_address)


@contextmanager
def serving(lab, kind, endpoint, handler):
    with call_in(lab_namespace(lab.name), lambda: kind(endpoint, handler)) as server:
        server.requests = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.requests
        finally:
            server.shutdown()


def http_server(lab, url, directory):
    """Return a context that serves the directory, and yields the list of (client, path) requests."""
    parts = urlsplit(url)
    return serving(lab, ThreadingHTTPServer, (parts.hostname, parts.port), partial(_Files, directory=directory))


def time_server(lab):
    """Return a context that runs the time server."""
    return serving(lab, UDPServer, (ADDRESS, 123), _Time)
