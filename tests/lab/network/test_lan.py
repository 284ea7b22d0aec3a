"""The only NIC in the LAN becomes a port of a bridge, whichever program configures its static address."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import paths
from meshctl.services.network import deadman
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.network.own_networks import ADDRESSES, LINKS_AND_ROUTES, install_own_networks, reboot
from tests.lab.steps import NODES, process

pytestmark = [pytest.mark.lab, pytest.mark.long]

THREE_PORTS = "topologies/three-ports.yaml"
NICS = ("bootstrap", THREE_PORTS, "--yes", "--only", "nics")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"own{os.getpid()}", "--image", "bare", topology=THREE_PORTS)


def test_killed_run_leaves_the_nic_as_it_was(lab: Lab) -> None:
    """It is killed as soon as the files are there; the host takes them back."""
    before = lab.ssh("node1", LINKS_AND_ROUTES)
    disk = paths(lab.name).host("node1").upper
    pending, port = Path(disk, "var/lib/meshctl/rollback/pending"), Path(disk, "etc/systemd/network/05-meshctl.network")
    with process(lab, *NICS):
        wait_for("the new files", lambda: pending.exists() and port.exists(), 300, pause=0.005)
    wait_for("the rollback", lambda: not pending.exists(), deadman.OUTAGE_DEADLINE + 30)
    assert lab.ssh("node1", LINKS_AND_ROUTES) == before
    assert not port.exists()


def test_what_configures_the_nic_goes_on_with_the_bridge(lab: Lab) -> None:
    install_own_networks(lab, "node1", "node2")
    before = {node: lab.ssh(node, LINKS_AND_ROUTES) for node in NODES}
    assert lab.report(*NICS)["ok"]
    bridged = {node: lab.ssh(node, ADDRESSES) for node in NODES}
    assert all("lan 172.31.14.1" in one and "eth0" not in one for one in bridged.values()), bridged
    assert lab.report(*NICS)["changed"] == 0
    reboot(lab, *NODES)
    assert {node: lab.ssh(node, ADDRESSES) for node in NODES} == bridged
    lab.ok("destroy", THREE_PORTS, "--yes", "three-ports")
    assert {node: lab.ssh(node, LINKS_AND_ROUTES) for node in NODES} == before
