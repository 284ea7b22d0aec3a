"""Time servers outside the mesh, to which nobody has told the way to the loopbacks."""

import time

import pytest

from tests.lab.conftest import Lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

SERVER = "192.0.2.2"

# A network of its own behind a NIC of node1: it knows 192.0.2.0/30 and nothing else.
OUTSIDE = f"""
set -eu
ip netns add outside
ip link add out0 type veth peer name in0 netns outside
ip address add 192.0.2.1/30 dev out0
ip link set out0 up
ip -n outside address add {SERVER}/30 dev in0
ip -n outside link set in0 up
printf 'local stratum 3\\nallow\\ncmdport 0\\nbindcmdaddress /\\npidfile /run/outside.pid\\n' > /run/outside.conf
ip netns exec outside chronyd -x -u root -f /run/outside.conf
echo 'server {SERVER} iburst minpoll 0 maxpoll 2' > /etc/chrony/sources.d/outside.sources
chronyc reload sources
"""
INSIDE = """
rm -f /etc/chrony/sources.d/outside.sources
chronyc reload sources
kill "$(cat /run/outside.pid)"
ip link delete out0
ip netns delete outside
"""


def test_a_real_time_server_is_heard_and_followed_by_all(cluster: Lab) -> None:
    cluster.ssh("node1", "sh", "-s", given=OUTSIDE)
    try:
        deadline, followed = time.monotonic() + 90, {}
        while followed != {"node1": SERVER, "node2": "10.50.1.1", "node3": "10.50.1.1"}:
            assert time.monotonic() < deadline, f"who follows whom: {followed}"
            told = {node: cluster.ssh(node, "chronyc", "-c", "-n", "tracking") for node in ("node1", "node2", "node3")}
            followed = {node: line.split(",")[1] for node, line in told.items()}
        cluster.ok("verify", cluster.topology)
    finally:
        cluster.ssh("node1", "sh", "-s", given=INSIDE)
