"""The whole cluster over a mesh without IPv4: made, made again, looked at, certified, and with a cable cut."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.advice import layer, wait_for_doctor, wait_for_status
from tests.lab.conftest import ROOT, Lab, running_lab
from tests.lab.diagnosis.certifying import WISHES, certify, failures
from tests.lab.steps import NODES

pytestmark = [pytest.mark.lab, pytest.mark.long]

PING = "ping -n -i 0.2 -c 25 -W 1 -I fd00:50:8::1 fd00:50:8::2"


@pytest.fixture(scope="module")
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    file = tmp_path_factory.mktemp("six") / "ipv6-only.yaml"
    file.write_text(Path(ROOT, "topologies/ipv6-only.yaml").read_text() + WISHES)
    yield from running_lab(f"v6{os.getpid()}", topology=str(file))


def test_all_layers_come_up_and_a_second_run_changes_nothing(mesh: Lab) -> None:
    report = mesh.bootstrap()
    assert (report["ok"], report["problems"]) == (True, [])
    assert report["changed"] > 0
    again = mesh.bootstrap()
    assert (again["ok"], again["changed"]) == (True, 0), again


@pytest.mark.parametrize("node", NODES)
def test_no_ipv4_between_the_hosts(mesh: Lab, node: str) -> None:
    """Neither on a cable nor in any connection: all that is left of it is the management's."""
    assert mesh.ssh(node, "ip -4 -o addr | awk '{ print $2, $4 }'").split("\n") == [
        "lo 127.0.0.1/8", f"eth0 172.31.7.1{node[-1]}/24", "",
    ]  # fmt: skip
    ends = mesh.ssh(node, "ss -Htn state established | awk '{ print $4 }'")
    assert "172.31.7.1" not in ends
    for other in set(NODES) - {node}:  # only leaders have connections to themselves
        assert f"[fd00:50:8::{other[-1]}]:" in ends


def test_status_and_doctor(mesh: Lab) -> None:
    report = wait_for_status(mesh)
    assert layer(report, "links") == "healthy: 3 of 3 cables carry their MTU"
    assert layer(report, "frr") == "healthy: 6 of 6 adjacencies Full"
    assert "3 of 3 northbound servers" in layer(report, "ovn")
    assert "3 of 3 monitors in quorum" in layer(report, "ceph_mon")
    assert wait_for_doctor(mesh)["margin"]["hosts"] == 1


def test_a_cut_cable(mesh: Lab) -> None:
    """Traffic takes the third host; status says which cable it is, and forgets it afterwards."""
    mesh.ok("lab", "cut", mesh.topology, "node1", "node2")
    try:
        assert " ttl=63 " in mesh.ssh("node1", PING)
        report = wait_for_status(mesh, lambda report: layer(report, "links").startswith("degraded: 2 of 3 cables"))
        assert report["state"] == "degraded"
        assert "3 of 3 monitors in quorum" in layer(report, "ceph_mon")
    finally:
        mesh.ok("lab", "heal", mesh.topology, "node1", "node2")
    wait_for_status(mesh)
    assert " ttl=64 " in mesh.ssh("node1", PING)


def test_certify(mesh: Lab) -> None:
    report = certify(mesh, "--failover", code=0)
    assert failures(report) == set()
    assert all(way["mbit"] >= 5 and way["mtu_passes"] for link in report["links"] for way in link["ways"])
    assert [(cut["skipped"], cut["failed"]) for cut in report["failover"]] == [("", "")] * 6
    assert [set(cut["took"].values()) for cut in report["failover"][::2]] == [{"node3"}, {"node1"}, {"node2"}]
