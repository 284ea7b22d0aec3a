"""A NIC that disappears and returns, as a USB adapter does, is configured again without meshctl."""

import os
from collections.abc import Iterator

import pytest

from meshctl.roles.links import ifupdown
from meshctl.roles.nics import lan
from tests.lab.conftest import ROOT, THREE_PCS, Lab, running_pcs
from tests.lab.guests import wait_for
from tests.lab.network.own_networks import reboot, replug

pytestmark = [pytest.mark.lab, pytest.mark.long]

MESH_NIC, LAN_NIC = "enp1s0f0", "eno1"
LINKS = ("--yes", "--only", "preflight", "nics", "wiring", "links")
STATE = "ip -4 -o address | awk '{ print $2, $4 }' | sort; ip -o link | cut -d ' ' -f 2-5,8-9 | sort"
CARRIER_CHANGES = "grep . /sys/class/net/en*/carrier_changes"
WITHOUT_HOTPLUG = (
    f"sed -i '/^allow-hotplug/d' {ifupdown.PATH} {lan.INTERFACES}; "
    "sed -i 's/^allow-hotplug/auto/' /etc/network/interfaces"
)
"""The files as version 0.4.0 wrote them, on a host whose owner has chosen `auto` for the LAN port."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Three PCs with their links, of which node2 uses systemd-networkd for the mesh."""
    topology = tmp_path_factory.mktemp("hotplug") / "pcs.yaml"
    topology.write_text((ROOT / THREE_PCS).read_text().replace("node2: {", "node2: {renderer: networkd, "))
    for lab in running_pcs(f"plug{os.getpid()}", topology=str(topology)):
        lab.ok("bootstrap", lab.topology, *LINKS)
        yield lab


def check_return(lab: Lab, node: str, nic: str) -> None:
    before = lab.ssh(node, STATE)
    lab.ssh(node, f"rm -f /run/returned; systemd-run -q --on-active=1 sh -c '{replug(nic)}; touch /run/returned'")
    wait_for(f"the return of {nic}", lambda: lab.there(node, "test -e /run/returned").returncode == 0, 60)
    wait_for(before, lambda: lab.there(node, STATE).stdout == before, 60)


@pytest.mark.parametrize(("node", "nic"), [("node1", MESH_NIC), ("node2", MESH_NIC), ("node1", LAN_NIC)])
def test_a_nic_returns_with_its_settings(lab: Lab, node: str, nic: str) -> None:
    check_return(lab, node, nic)


def test_the_files_of_an_earlier_version_are_updated_without_a_reset(lab: Lab) -> None:
    lab.ssh("node1", WITHOUT_HOTPLUG)
    reboot(lab, "node1")
    wait_for("the carriers", lambda: "NO-CARRIER" not in lab.ssh("node1", "ip link"), 30)
    before = lab.ssh("node1", CARRIER_CHANGES)
    assert lab.report("bootstrap", lab.topology, *LINKS)["changed"] > 0
    assert lab.ssh("node1", CARRIER_CHANGES) == before
    for nic in (MESH_NIC, LAN_NIC):
        check_return(lab, "node1", nic)
