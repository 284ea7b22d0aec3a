"""A port scan of real hosts, before and after: from the management LAN, from the uplink, and from an instance."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, Lab, running_lab
from tests.lab.guests import process_id
from tests.lab.load import image
from tests.lab.network.outside_network import outside
from tests.lab.steps import NODES

pytestmark = [pytest.mark.lab, pytest.mark.long]

UPLINK = "topologies/uplink.yaml"
ECHO = Path(__file__).with_name("echo.py")
MANAGEMENT, LOOPBACK, OUTSIDE = ([f"{start}{number}" for number in last] for start, last in (
    ("172.31.9.", (11, 12, 13)), ("10.50.9.", (1, 2, 3)), ("203.0.113.", (9, 10, 11))))  # fmt: skip
SSH, WEB, BGP, INCUS = 22, 9999, 179, 8443
OVN, RAFT, CEPH = {6641, 6642}, {6643, 6644}, {3300, 6800}
PORTS = (SSH, WEB, BGP, INCUS, *OVN, *RAFT, *CEPH)


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"fw-{os.getpid()}", topology=UPLINK)


@pytest.fixture(scope="module")
def open_cluster(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Lab:
    """Built without the firewall, as earlier versions did."""
    path = tmp_path_factory.mktemp("topology") / "open.yaml"
    path.write_text(Path(ROOT, UPLINK).read_text() + "\nfirewall: {enabled: false}\n")
    report = lab.report("bootstrap", str(path), "--yes")
    assert report["ok"], report["problems"]
    furnish(lab)
    return lab


def furnish(lab: Lab) -> None:
    """An instance, a web server of the owner's, and strangers who know the way to the loopbacks."""
    lab.ssh("node1", "sh", given=image(["192.0.2.1"], 1))
    lab.ssh("node1", "incus", "launch", "-q", "load", "inside", "-s", "local", "--target", "node1")
    for node in NODES:
        lab.ssh(node, "systemd-run", "-q", "python3", "-m", "http.server", str(WEB))
    route = ["ip", "-n", f"mesh.{lab.name}", "route", "replace", "10.50.9.0/24", "via", MANAGEMENT[0]]
    subprocess.run(route, check=True)
    lab.ssh("provider1", "ip", "route", "replace", "10.50.9.0/24", "via", OUTSIDE[0])


def scan_arguments(addresses: list[str]) -> list[str]:
    return ["ask", *(f"tcp/{address}/{port}" for address in addresses for port in PORTS)]


def open_ports(told: str) -> dict[str, set[int]]:
    """Return the ports in the output of a scan, by address."""
    found: dict[str, set[int]] = {}
    for target in told.split():
        _, address, port = target.split("/")
        found.setdefault(address, set()).add(int(port))
    return found


def from_management(lab: Lab, addresses: list[str]) -> dict[str, set[int]]:
    done = outside(lab, sys.executable, str(ECHO), *scan_arguments(addresses))
    assert done.returncode == 0, done.stderr
    return open_ports(done.stdout)


def from_machine(lab: Lab, machine: str, addresses: list[str], python: str = "python3") -> dict[str, set[int]]:
    return open_ports(lab.ssh(machine, python, "-", *scan_arguments(addresses), given=ECHO.read_text()))


def from_uplink(lab: Lab) -> dict[str, set[int]]:
    return from_machine(lab, "provider1", [*OUTSIDE, LOOPBACK[0]])


def from_instance(lab: Lab) -> dict[str, set[int]]:
    python = f"nsenter -n -t {process_id(lab, 'node1', 'inside')} python3"
    return from_machine(lab, "node1", [OUTSIDE[0], MANAGEMENT[0], LOOPBACK[0], "192.0.2.1"], python)


def test_before_everybody_reaches_everything(open_cluster: Lab) -> None:
    """Which is what the firewall is for."""
    found = from_management(open_cluster, [*MANAGEMENT, *LOOPBACK])
    print("from the management LAN:", found)
    assert all(found[address] >= {SSH, WEB, *OVN} for address in MANAGEMENT)
    assert all(found[address] >= {SSH, WEB, INCUS, *OVN, *RAFT, *CEPH} for address in LOOPBACK)
    print("from the uplink:", uplink := from_uplink(open_cluster))
    assert uplink[OUTSIDE[0]] >= {SSH, WEB, BGP, *OVN}
    print("from an instance:", inside := from_instance(open_cluster))
    assert inside[OUTSIDE[0]] >= {SSH, WEB}


def test_plan_announces_it_and_bootstrap_changes_nothing_else(open_cluster: Lab) -> None:
    planned = json.loads(open_cluster.call("--output", "json", "plan", open_cluster.topology).stdout)
    announcement = "will close Ceph, OVN and Incus on the mesh to machines outside the cluster"
    assert any(announcement in note for note in planned["notes"]), planned
    layers = {change["step"].partition("@")[0] for change in planned["changes"]}
    assert layers == {"firewall", "observer", "smoke"}, "the smoke test is of this configuration"
    assert open_cluster.bootstrap()["ok"]
    assert open_cluster.bootstrap()["changed"] == 0


def test_afterwards_only_members_reach_the_mesh(open_cluster: Lab) -> None:
    lab = open_cluster
    found = from_management(lab, [*MANAGEMENT, *LOOPBACK])
    print("from the management LAN:", found)
    assert found.keys() == {*MANAGEMENT, *LOOPBACK}
    assert all(ports - {INCUS} == {SSH, WEB} for ports in found.values())
    assert all(INCUS not in found[address] for address in LOOPBACK)
    print("from the uplink:", uplink := from_uplink(lab))
    assert all(uplink[address] == {BGP} for address in OUTSIDE)
    assert set().union(*uplink.values()) == {BGP}
    print("from an instance:", inside := from_instance(lab))
    assert inside.keys() == {"192.0.2.1"}
    members = from_machine(lab, "node2", LOOPBACK)
    assert all(members[address] >= {INCUS, *OVN, *RAFT, *CEPH} for address in LOOPBACK)


def test_rules_outlive_restarts_and_are_there_first_at_boot(open_cluster: Lab) -> None:
    """A machine of the management LAN asks all the time, and never gets through."""
    lab = open_cluster
    lab.ssh("node3", "systemctl", "restart", "frr", "openvswitch-switch", "nftables")
    lab.ssh("node3", "systemctl", "reload", "nftables")
    lab.ssh("node3", "nft", "list", "table", "inet", "meshctl")
    lab.ok("lab", "power-off", lab.topology, "node3")
    lab.ok("lab", "power-on", lab.topology, "node3")
    ends = time.monotonic() + 240
    while lab.call("verify", lab.topology).returncode:
        assert time.monotonic() < ends
        found = from_management(lab, [MANAGEMENT[2], LOOPBACK[2]])
        assert not {port for ports in found.values() for port in ports} & {*OVN, *RAFT, *CEPH}, found


def test_destroy_takes_them_away(open_cluster: Lab) -> None:
    lab = open_cluster
    lab.ok("destroy", lab.topology, "--yes", "uplink")
    for node in NODES:
        assert "meshctl" not in lab.ssh(node, "nft", "list", "ruleset")
        assert not lab.ssh(node, "find", "/etc/systemd", "/usr/local/lib", "-name", "'*meshctl*'")
