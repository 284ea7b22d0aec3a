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
from tests.lab.load import image

pytestmark = [pytest.mark.lab, pytest.mark.long]

UPLINK = "topologies/uplink.yaml"
NODES = ("node1", "node2", "node3")
MANAGEMENT, LOOPBACK, OUTSIDE = ([f"{start}{number}" for number in last] for start, last in (
    ("172.31.9.", (11, 12, 13)), ("10.50.9.", (1, 2, 3)), ("203.0.113.", (9, 10, 11))))  # fmt: skip
SSH, WEB, BGP, INCUS = 22, 9999, 179, 8443
OVN, RAFT, CEPH = {6641, 6642}, {6643, 6644}, {3300, 6800}
PORTS = (SSH, WEB, BGP, INCUS, *OVN, *RAFT, *CEPH)
SCAN = """
import socket, sys
from concurrent.futures import ThreadPoolExecutor
def ask(target):
    with socket.socket() as asking:
        asking.settimeout(2)
        return asking.connect_ex((target.partition(":")[0], int(target.partition(":")[2]))) == 0
targets = sys.stdin.read().split()
with ThreadPoolExecutor(64) as pool:
    print(*(target for target, open_ in zip(targets, pool.map(ask, targets)) if open_))
"""
FROM_INSTANCE = "for one in $(cat); do nc -w 2 ${one%:*} ${one#*:} </dev/null >/dev/null 2>&1 && echo $one; done; :"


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


def targets(addresses: list[str]) -> str:
    return "\n".join(f"{address}:{port}" for address in addresses for port in PORTS)


def open_ports(told: str) -> dict[str, set[int]]:
    """By address."""
    found: dict[str, set[int]] = {}
    for one in told.split():
        address, _, port = one.partition(":")
        found.setdefault(address, set()).add(int(port))
    return found


def from_management(lab: Lab, addresses: list[str]) -> dict[str, set[int]]:
    argv = ["ip", "netns", "exec", f"mesh.{lab.name}", sys.executable, "-c", SCAN]
    done = subprocess.run(argv, input=targets(addresses), capture_output=True, text=True, check=True, timeout=120)
    return open_ports(done.stdout)


def from_uplink(lab: Lab) -> dict[str, set[int]]:
    lab.ssh("provider1", "tee", "/root/scan.py", given=SCAN)
    return open_ports(lab.ssh("provider1", "python3", "/root/scan.py", given=targets([*OUTSIDE, LOOPBACK[0]])))


def from_instance(lab: Lab) -> dict[str, set[int]]:
    asking = ("incus", "exec", "inside", "-T", "--", "sh", "-c", f"'{FROM_INSTANCE}'")
    return open_ports(lab.ssh("node1", *asking, given=targets([OUTSIDE[0], MANAGEMENT[0], LOOPBACK[0], "192.0.2.1"])))


def test_before_everybody_reaches_everything(open_cluster: Lab) -> None:
    """Which is what the firewall is for."""
    found = from_management(open_cluster, [*MANAGEMENT, *LOOPBACK])
    print("from the management LAN:", found)
    assert all(found[address] >= {SSH, WEB, *OVN} for address in MANAGEMENT)
    assert all(found[address] >= {SSH, WEB, INCUS, *OVN, *RAFT, *CEPH} for address in LOOPBACK)
    print("from the uplink:", outside := from_uplink(open_cluster))
    assert outside[OUTSIDE[0]] >= {SSH, WEB, BGP, *OVN}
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
    print("from the uplink:", outside := from_uplink(lab))
    assert all(outside[address] == {BGP} for address in OUTSIDE)
    assert set().union(*outside.values()) == {BGP}
    print("from an instance:", inside := from_instance(lab))
    assert inside.keys() == {"192.0.2.1"}
    members = open_ports(lab.ssh("node2", "python3", "-c", f"'{SCAN}'", given=targets(LOOPBACK)))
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
