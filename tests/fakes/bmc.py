"""A Redfish server on the loopback interface, and a topology whose unreachable host uses it."""

import base64
import datetime as dt
import json
import socket
import ssl
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PASSWORD = "correct horse"  # noqa: S105  (a test value)
SYSTEM = "/redfish/v1/Systems/1"
ACTION_INFO = f"{SYSTEM}/ResetActionInfo"


def write_certificate(file):
    """Write a self-signed certificate and its key, and return the fingerprint."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=bmc")
    now, day = dt.datetime.now(dt.UTC), dt.timedelta(days=1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    certificate, pem = (
        builder.add_extension(names, critical=False).sign(key, hashes.SHA256()),
        serialization.Encoding.PEM,
    )
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    file.write_bytes(certificate.public_bytes(pem) + private)
    return certificate.fingerprint(hashes.SHA256()).hex(":").upper()


@contextmanager
def closed_port():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


def write_topology(directory, ssh_port, **bmc):
    """Write the topology and the password file, and return the arguments that select them."""
    (directory / "password").write_text(f"{PASSWORD}\n")
    (directory / "password").chmod(0o600)
    node = {"address": "127.0.0.1", "disks": ["/dev/sdb"], "bmc": {"user": "admin", "secret": "password", **bmc}}
    document = {"cluster": "test", "nodes": {"node1": node}, "mesh": {"loopbacks": "10.0.0.0/24"}}
    (directory / "my.yaml").write_text(yaml.safe_dump(document | {"ssh": {"port": ssh_port}}))
    return ["--ssh-config=none", f"--state-dir={directory}/state", str(directory / "my.yaml")]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        bmc = self.server
        reset, types = {"target": f"{SYSTEM}/Reset"}, list(bmc.effects)
        reset |= {"@Redfish.ActionInfo": bmc.info} if bmc.info else {"ResetType@Redfish.AllowableValues": types}
        pages = {
            "/redfish/v1/": {"Systems": {"@odata.id": "/redfish/v1/Systems"}},
            "/redfish/v1/Systems": {"Members": [{"@odata.id": path} for path in bmc.systems]},
            SYSTEM: {"PowerState": bmc.state, "Actions": {"#ComputerSystem.Reset": reset}},
            ACTION_INFO: {"Parameters": [{"Name": "Other"}, {"Name": "ResetType", "AllowableValues": types}]},
        }
        self.answer(pages.get(self.path))

    def do_POST(self):
        kind = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["ResetType"]
        self.server.resets.append(kind)
        self.server.state = self.server.effects[kind]
        self.answer({})

    def answer(self, page):
        self.server.requests += 1
        if fault := self.server.fault(self.command):
            return self.fail(*fault)
        allowed = base64.b64decode(self.headers["Authorization"].split()[1]).decode() == f"admin:{PASSWORD}"
        self.send_response(401 if not allowed else 404 if page is None else 200)
        self.end_headers()
        return self.wfile.write(json.dumps(page).encode())

    def fail(self, status, page):
        """Send an error response, or close the connection without an answer if there is no status."""
        if status:
            self.send_response(status)
            self.end_headers()
            self.wfile.write(page.encode())

    def log_message(self, *_):
        pass


class Bmc(HTTPServer):
    state = "On"
    info = None

    def fault(self, _method):
        """Return the status and body that replace the next answer, or None."""


@contextmanager
def serving(certificate, server_class=Bmc):
    with server_class(("127.0.0.1", 0), Handler) as bmc:
        bmc.fingerprint, bmc.url = write_certificate(certificate), f"https://127.0.0.1:{bmc.server_port}"
        bmc.systems, bmc.resets, bmc.requests = [SYSTEM], [], 0
        bmc.effects = {"On": "On", "GracefulShutdown": "Off", "ForceOff": "Off"}
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        context.num_tickets = 0
        bmc.socket = context.wrap_socket(bmc.socket, server_side=True)
        threading.Thread(target=bmc.serve_forever, args=(0.01,)).start()
        try:
            yield bmc
        finally:
            bmc.shutdown()
