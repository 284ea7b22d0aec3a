"""The whole cluster over two cables per pair with jumbo frames: both carry traffic, and one of them is enough."""

import os
from collections.abc import Iterator

import pytest

from tests.lab.conftest import Lab, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE, THERE = "10.50.4.1", "10.50.4.2"
PING = f"ping -n -i 0.2 -c 5 -W 1 -M do -s 8972 -I {HERE} {THERE}"
"""Of the cables' whole MTU: 9000 bytes with 28 of headers."""
SENT = "cat /sys/class/net/eth1/statistics/tx_bytes /sys/class/net/eth2/statistics/tx_bytes"
LISTENS = "timeout 30 sh -c 'until ss -Hltn sport = :5201 | grep -q .; do sleep 0.1; done'"
MIB = 1 << 20


@pytest.fixture(scope="module")
def mesh() -> Iterator[Lab]:
    yield from running_lab(f"pa{os.getpid()}", topology="topologies/dual.yaml")


def test_all_layers_come_up_and_a_second_run_changes_nothing(mesh: Lab) -> None:
    report = mesh.bootstrap()
    assert (report["ok"], report["problems"]) == (True, [])
    again = mesh.bootstrap()
    assert (again["ok"], again["changed"]) == (True, 0), again


def test_connections_of_one_pair_of_hosts_share_both_cables(mesh: Lab) -> None:
    """Without ports in the kernel's hash all of them would take the same one."""
    before = sent(mesh)
    mesh.ssh("node2", f"iperf3 -s -1 -D -B {THERE}; {LISTENS}")
    mesh.ssh("node1", f"iperf3 -c {THERE} -B {HERE} -P 32 -n 256M")
    grown = [after - earlier for earlier, after in zip(before, sent(mesh), strict=True)]
    assert min(grown) > 16 * MIB, grown


def sent(lab: Lab) -> list[int]:
    """Bytes that node1 has sent over each of its cables to node2."""
    return [int(line) for line in lab.ssh("node1", SENT).split()]


def test_one_cable_is_enough(mesh: Lab) -> None:
    """Traffic stays between the two hosts (one hop: the TTL is whole), in frames as large as before."""
    assert mesh.ssh("node1", PING).count(" ttl=64 ") == 5
    mesh.ok("lab", "cut", mesh.topology, "node1:eth1", "node2:eth1")
    try:
        assert mesh.ssh("node1", PING).count(" ttl=64 ") >= 4
    finally:
        mesh.ok("lab", "heal", mesh.topology, "node1:eth1", "node2:eth1")
