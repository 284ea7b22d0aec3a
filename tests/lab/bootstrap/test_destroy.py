"""Destroying a cluster of real hosts: what is gone, what stays, and that the same hosts can be bootstrapped again."""

import re
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, STATE, Lab, state

pytestmark = [pytest.mark.lab, pytest.mark.long]

# Open vSwitch's database is a journal: what was removed stands in it until it is compacted.
OURS = (
    "grep -rlsE 'meshctl|10[.]50[.]1[.]|192[.]168[.]11[.]' /etc /usr/local /var/lib "
    "--exclude-dir=openvswitch --exclude-dir=dpkg || true"
)


# Files of packages that are gone or others, and whether FRR could start with them.
PACKAGES = "dpkg --verify; systemctl start frr && systemctl is-active frr && systemctl stop frr"

# A power cycle gives the host's veth a new peer, whose index `ip` prints and pads.
PEER_INDEX = re.compile(r"@if\d+ +")


def test_all_that_was_made_goes_and_the_hosts_can_be_bootstrapped_again(cluster: Lab, empty: dict[str, str]) -> None:
    lab = cluster
    lab.ssh("node2", "echo mine >/etc/ovn/mine; echo mine >/root/mine")
    refused = lab.call("destroy", lab.topology, "--yes", "trinagle")
    assert refused.returncode == 1
    assert "the cluster is called triangle" in refused.stderr
    for told in ("an OSD of the Ceph cluster", "node2's membership in Incus", "10.50.1.2/32 on lo", "OVN's databases"):
        assert told in refused.stderr
    assert lab.ok("verify", lab.topology)

    report = lab.report("destroy", lab.topology, "--yes", "triangle")
    assert report["ok"]
    assert report["changed"] > 0
    assert state(lab) == empty
    for node in empty:
        left = lab.ssh(node, OURS)
        assert not left, left
        assert lab.ssh(node, PACKAGES) == "active\n"
    assert lab.ssh("node2", "cat /etc/ovn/mine /root/mine") == "mine\nmine\n"

    again = lab.report("destroy", lab.topology, "--yes", "triangle")
    assert (again["ok"], again["changed"]) == (True, 0)
    assert lab.bootstrap()["ok"]


def test_a_lost_host_is_deleted_from_the_topology_first(cluster: Lab, empty: dict[str, str], tmp_path: Path) -> None:
    lab, rest = cluster, tmp_path / "rest.yaml"
    lines = (ROOT / lab.topology).read_text().splitlines(keepends=True)
    rest.write_text("".join(line for line in lines if "node2" not in line))
    refused = lab.call("destroy", str(rest), "--yes", "triangle")
    assert refused.returncode == 6, refused.stderr
    assert "10.50.1.2:8443" in refused.stderr

    lab.ok("lab", "power-off", lab.topology, "node2")
    assert lab.report("destroy", str(rest), "--yes", "triangle")["ok"]
    for node in ("node1", "node3"):
        assert lab.ssh(node, STATE) == empty[node]
        assert lab.ssh(node, OURS) == ""

    lab.ok("lab", "power-on", lab.topology, "node2")
    assert lab.report("destroy", lab.topology, "--yes", "triangle")["ok"]
    assert PEER_INDEX.sub("", lab.ssh("node2", STATE)) == PEER_INDEX.sub("", empty["node2"])
    assert lab.bootstrap()["ok"]
