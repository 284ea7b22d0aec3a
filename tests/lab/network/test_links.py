"""Edits of the links on hosts that have only a mesh: an uplink in a bridge, another renderer, and another MTU."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.network.own_networks import ADDRESSES
from tests.lab.network.variants import variant
from tests.lab.steps import NODES, output_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

NETWORKD = "ls /etc/systemd/network"
INTERFACES = "/etc/network/interfaces.d/meshctl"
MESH = ("--yes", "--only", "nics", "wiring", "system", "links", "frr")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"li-{os.getpid()}")


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("topologies")


BRIDGE = ("  nic: eth3\n", "  nic: eth3\n  bridge: br-up\n")
IFUPDOWN = ("node2: {", "node2: {renderer: ifupdown, ")
NETWORKD_AGAIN = ("node2: {", "node2: {renderer: networkd, ")
JUMBO = ("mesh:\n", "mesh:\n  mtu: 9000\n")
BREAKING = ("  - node1:eth1 <-> node2:eth2", '  - {cable: "node1:eth1 <-> node2:eth2", prefix: 172.31.0.252/30}')


def links(lab: Lab, topology: str) -> int:
    """Changes made by the links layer and what it needs."""
    report = lab.report("bootstrap", topology, "--only", "wiring", "links", "--yes")
    assert report["ok"], report["problems"]
    changed: int = report["changed"]
    return changed


def test_uplink_in_a_bridge_and_out_of_it(lab: Lab, folder: Path) -> None:
    bridged = variant(folder, "bridged", BRIDGE)
    assert links(lab, lab.topology) > 0
    assert links(lab, bridged) > 0
    for node in NODES:
        assert "master br-up" in lab.ssh(node, "ip -o link show eth3")
        assert "stp_state 0" in lab.ssh(node, "ip -d -o link show br-up")
        assert "br-up" not in lab.ssh(node, ADDRESSES)
    assert links(lab, bridged) == 0
    lab.ssh("node1", "ip link set eth3 nomaster")
    links(lab, bridged)  # may find nothing to do: networkd can have put it back by itself
    assert "master br-up" in lab.ssh("node1", "ip -o link show eth3")
    assert links(lab, lab.topology) > 0
    for node in NODES:
        assert "master" not in lab.ssh(node, "ip -o link show eth3")
        assert "br-up" not in lab.ssh(node, f"ip -o link; {NETWORKD}")


def test_another_renderer_takes_over_without_a_gap(lab: Lab, folder: Path) -> None:
    """ifupdown itself isn't on the hosts: what is tried is the change, not the next boot."""
    other = variant(folder, "ifupdown", IFUPDOWN, BRIDGE)
    before = lab.ssh("node2", ADDRESSES)
    refused = lab.call("bootstrap", other, "--only", "wiring", "links", "--yes")
    assert refused.returncode != 0
    assert "does not read" in refused.stdout + refused.stderr
    lab.ssh(
        "node2",
        "mkdir -p /etc/network/interfaces.d; echo 'source /etc/network/interfaces.d/*' >/etc/network/interfaces",
    )
    assert links(lab, other) > 0
    assert lab.ssh("node2", ADDRESSES) == before
    assert "05-meshctl" not in lab.ssh("node2", NETWORKD)
    assert "ip link set dev eth3 master br-up" in lab.ssh("node2", f"cat {INTERFACES}")
    assert "master br-up" in lab.ssh("node2", "ip -o link show eth3")
    assert links(lab, other) == 0


def test_dead_man_switch_guards_the_other_renderer_as_well(lab: Lab, folder: Path) -> None:
    """Node2 loses its way to us; the file, the addresses and the bridge are as before afterwards."""
    lab.ok("bootstrap", variant(folder, "plain", IFUPDOWN), "--only", "wiring", "links", "--yes")
    look = f"cat {INTERFACES}; {ADDRESSES}; ip -o link | awk '{{ print $2 }}' | sort"
    before = lab.ssh("node2", look)
    assert "br-up" not in before
    breaking = variant(folder, "breaking", IFUPDOWN, BRIDGE, BREAKING)
    done = lab.call("bootstrap", breaking, "--only", "wiring", "links", "--yes")
    assert done.returncode == 4
    said = done.stdout + done.stderr
    assert f"restored {INTERFACES}" in said
    assert "removed the device br-up" in said
    assert lab.ssh("node2", look) == before


def mtus(lab: Lab) -> list[int]:
    """Return the MTUs of eth1 and eth2 on all hosts."""
    return [int(mtu) for node in NODES for mtu in lab.ssh(node, "cat /sys/class/net/eth[12]/mtu").split()]


def test_no_cable_is_reset_while_another_is_dead(lab: Lab, folder: Path) -> None:
    """The dead cable still has its carrier, and its ends still know each other's MAC addresses."""
    lab.ok("bootstrap", lab.topology, *MESH)
    jumbo = variant(folder, "jumbo", JUMBO)
    ospf = "vtysh -c 'configure terminal' -c 'interface eth1' -c"
    lab.ssh("node1", f"{ospf} 'ip ospf passive'")
    wait_for("the adjacency to end", lambda: "10.50.1.1 " not in lab.ssh("node2", "vtysh -c 'sh ip ospf nei'"), 30)
    assert "carries no traffic now" in output_of(lab.call("plan", jumbo))
    told = output_of(lab.call("bootstrap", jumbo, "--yes", "--only", "links"))
    lab.ssh("node1", f"{ospf} 'no ip ospf passive'")
    assert "a reset would split the cluster while node1:eth1 <-> node2:eth2 carries no traffic" in told
    assert mtus(lab) == [9000, 1500, 1500, 9000, 1500, 1500]
    lab.ok("bootstrap", lab.topology, *MESH)


def test_a_cable_that_cannot_carry_the_mtu_gets_its_old_one_back(lab: Lab, folder: Path) -> None:
    drop_large = "add table inet small; add chain inet small in { type filter hook prerouting priority -500; }; "
    drop_large += "add rule inet small in iifname eth1 meta length > 1500 drop"
    lab.ssh("node1", f"nft '{drop_large}'")
    done = lab.call("bootstrap", variant(folder, "jumbo", JUMBO), "--yes", "--only", "links")
    lab.ssh("node1", "nft delete table inet small")
    assert done.returncode == 4, output_of(done)
    assert "carries small packets, but none of 9000 bytes" in output_of(done)
    assert mtus(lab) == [1500] * 6


def test_host_keeps_its_renderer_until_the_topology_says_otherwise(lab: Lab, folder: Path) -> None:
    links(lab, lab.topology)
    assert "meshctl" in lab.ssh("node2", f"ls {INTERFACES}")
    networkd = variant(folder, "networkd", BRIDGE, NETWORKD_AGAIN)
    assert links(lab, networkd) > 0
    assert "05-meshctl-eth1.network" in lab.ssh("node2", NETWORKD)
    assert links(lab, networkd) == 0
