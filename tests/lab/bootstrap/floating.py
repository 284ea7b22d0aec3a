"""Use Incus and S3 through the floating address as a client does, and find the host that holds the address."""

import asyncio
import json
import os
import re
import socket
import ssl
import subprocess
from functools import cache

from meshctl.lab.image import build
from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from meshctl.roles.ceph_gateway.probe import Client
from meshctl.services.floating import UNIT
from tests.lab.guests import wait_for
from tests.lab.steps import NODES

FLOATING = "172.31.0.10"


@cache
def client_root():
    """Return the root directory of an image that has the Incus client."""
    return asyncio.run(build.ensure("full", print)) / "rootfs"


def client_home(lab):
    home = paths(lab.name).plan.with_name("client")
    home.mkdir(exist_ok=True)
    return home


def incus(lab, *words, timeout=60):
    """Run the Incus client in the management network."""
    root = client_root()
    loader = [root / "lib64/ld-linux-x86-64.so.2", "--library-path", root / "usr/lib/x86_64-linux-gnu"]
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), *loader, root / "usr/bin/incus", *words]
    environment = {"HOME": str(client_home(lab)), "PATH": os.environ["PATH"]}
    return subprocess.check_output(argv, stdin=subprocess.DEVNULL, text=True, env=environment, timeout=timeout)


def answering_member(lab, remote):
    return json.loads(incus(lab, "query", f"{remote}:/1.0"))["environment"]["server_name"]


def s3_client(lab, address):
    """Return a function that sends a request to the endpoint that `access` prints, with TLS verification."""
    told, ca = lab.report("access", lab.topology, "--s3", "backup"), client_home(lab) / "ca.pem"
    assert address in told["endpoint"]
    ca.write_text(told["ca"])

    def send(*request):
        client = Client(address, {"port": 7480, "ca": ca, "seconds": 3}, told["access_key"], told["secret_key"])
        try:
            status, body = call_in(lab_namespace(lab.name), lambda: client.ask(*request))
        finally:
            client.connection.close()
        assert status == 200, body
        return body

    return send


def handshake(lab, port, ca, name, address=FLOATING):
    context = ssl.create_default_context(cadata=ca)
    with call_in(lab_namespace(lab.name), lambda: socket.create_connection((address, port), timeout=0.5)) as sock:
        sock.settimeout(3)
        context.wrap_socket(sock, server_hostname=name).close()


def holders(lab, address=FLOATING):
    return [node for node in NODES if lab.ssh(node, f"ip -o address show to {address}")]


def await_holder_in_status(lab):
    """Repeat `status`, which gives up on slow answers, until it names the host that answers on the address."""

    def shown():
        return f"{FLOATING} is on {answering_member(lab, 'floating')}" in lab.call("status", lab.topology).stdout

    wait_for("the holder in the status", shown, 90)


def await_all_ready(lab):
    """Wait until the latest priority that each keepalived has logged is the highest possible."""
    log = f"journalctl -q -o cat _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID {UNIT})"
    for node in NODES:
        wait_for(node, lambda one=node: re.findall(r"from \d+ to (\d+)", lab.ssh(one, log))[-1:] == ["225"], 240)
