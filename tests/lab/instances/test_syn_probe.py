"""A real kernel answers the probe for the ports of virtual machines, with both IP versions."""

import subprocess
import sys

import pytest

from meshctl.agent import syn_probe

pytestmark = pytest.mark.lab

MAC = "02:00:00:00:00:02"
SETUP = f"""ip link add tap up type veth peer name guest address {MAC} && ip link set guest up &&
ip address add $2/24 dev guest nodad && ip neighbour add $1 lladdr 02:00:00:00:00:01 dev guest && shift 2 && exec "$@"
"""
PROGRAM = f"""import runpy, socket, sys
server = socket.create_server(("", 80), family=socket.AF_INET6, dualstack_ipv6=True)
probe, (source, guest) = runpy.run_path({syn_probe.__file__!r})["probe"], sys.argv[1:]
for target in ((guest, 80), (guest, 81), (guest + "0", 80)):
    print(probe("tap", "{MAC}", source, *target))"""


@pytest.mark.parametrize("addresses", [("192.0.2.1", "192.0.2.2"), ("2001:db8::1", "2001:db8::2")])
def test_open_closed_and_silent_ports(addresses):
    argv = ["unshare", "--net", "sh", "-c", SETUP, "sh", *addresses, sys.executable, "-c", PROGRAM, *addresses]
    assert subprocess.check_output(argv, text=True, timeout=60).splitlines() == ["", "Connection refused", "no reply"]
