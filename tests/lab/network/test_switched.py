"""Hosts without direct cables have one NIC on the mesh's switch, and two in the LAN: for SSH and for instances."""

import json
import subprocess
from collections.abc import Iterator

import pytest

from meshctl.lab.names import NETNS, lab_namespace
from meshctl.services.network import arp
from tests.lab.conftest import Lab
from tests.lab.in_lan import answers, container_in_lan, example, write
from tests.lab.network.own_networks import ADDRESSES
from tests.lab.steps import NODES, hardware, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Yield the example home-lan with the mesh of the example switched."""
    switched = example("switched")
    content = example("home-lan", virtual_machines=False) | {"segment": switched["segment"], "mesh": switched["mesh"]}
    del content["cables"]
    yield from running_cluster("switch", topology=write(tmp_path_factory.mktemp("switch") / "my.yaml", content))


def owners(lab: Lab, address: str) -> set[str]:
    """The MAC addresses that the router hears for an address; a probe from 0.0.0.0 would be answered by every NIC."""
    script = arp.SCRIPT.replace(b"delete $silent", b"$silent")
    assert script != arp.SCRIPT
    argv = ["nsenter", f"--net={NETNS / lab_namespace(lab.name)}", "unshare", "-m", "sh", "-c"]
    command = f"mount -t sysfs s /sys && exec perl - management {address} 1 172.31.13.1"
    told = subprocess.run([*argv, command], input=script, capture_output=True, check=False).stdout.decode()
    return {line.split()[1] for line in told.splitlines()}


def test_all_layers_above_one_switch(lab: Lab) -> None:
    assert lab.bootstrap()["changed"] == 0
    assert lab.ssh("node1", "vtysh -c 'show ip ospf neighbor'").count("Full/") == 2
    assert "192.168.17.1/24" in lab.ssh("node1", ADDRESSES)


def test_a_second_nic_in_the_lan(lab: Lab) -> None:
    """The smoke test of the bootstrap has reached the uplink's gateway through the same Linux bridge."""
    assert answers(lab, container_in_lan(lab, "web"))
    for number, node in enumerate(NODES, 1):
        assert "master br-uplink" in lab.ssh(node, "ip -o link show eth3")
        mac = lab.ssh(node, "cat /sys/class/net/eth0/address").strip()
        assert owners(lab, f"172.31.13.1{number}") == {mac}, "SSH must not depend on Open vSwitch"
    lab.ssh("node1", "incus delete -f web")


def test_plug_out_of_the_switch_and_back(lab: Lab) -> None:
    """The other two go on; the host comes back by itself."""
    hardware(lab, "cut", "node3", "switch1")
    done = lab.call("--output", "json", "verify", lab.topology)
    assert done.returncode == 4
    links = [(one["host"], one["what"]) for one in json.loads(done.stdout)["problems"] if one["step"] == "links.verify"]
    assert any(host == "node3" and what.startswith("no carrier on node3:eth1") for host, what in links), done.stdout
    assert {host for host, _ in links} == {"node3"}, "the other two have nothing to complain about"
    assert "1 packets transmitted, 1 received" in lab.ssh("node1", "ping -q -c 1 -W 2 -I 10.50.7.1 10.50.7.2")
    hardware(lab, "heal", "node3", "switch1")
    assert lab.bootstrap()["ok"]
