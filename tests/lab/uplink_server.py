"""An iperf3 server outside the cluster of a triangle."""

import contextlib
import subprocess

from meshctl.lab.hosts.machines import leader
from meshctl.lab.names import lab_namespace
from tests.lab.steps import NODES

UPLINK_ROUTER = "203.0.113.1"


@contextlib.contextmanager
def server_on_uplink(lab, port):
    """Run a host's iperf3 in the lab's own namespace, which has the address of the uplink's router."""
    enter = ["ip", "netns", "exec", lab_namespace(lab.name), "chroot", f"/proc/{leader(lab.name, NODES[0])}/root"]
    listen = ["iperf3", "--server", "--forceflush", "--bind", UPLINK_ROUTER, "--port", str(port)]
    with subprocess.Popen([*enter, *listen], stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as server:
        try:
            greeting = server.stdout.readline()
            assert greeting.startswith(b"---"), f"iperf3 did not start on the uplink: {greeting}"
            yield
        finally:
            server.terminate()
