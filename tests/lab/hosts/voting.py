"""A cluster in which only some hosts vote, and the gateways of a cluster with a witness."""

import re

from tests.lab.hosts.replacement import DATABASES, raft_status
from tests.lab.steps import ceph

NODES = ("node1", "node2", "node3", "node4")
VOTERS = "node2, node3, node4"
TOPOLOGY = f"""
cluster: voters
nodes:
  node1: {{address: 172.31.25.11}}
  node2: {{address: 172.31.25.12, witness: true}}
  node3: {{address: 172.31.25.13, disks: [/dev/sdb]}}
  node4: {{address: 172.31.25.14, disks: [/dev/sdb], instances: false}}
voters: [{VOTERS}]
segment: {{nic: eth0}}
mesh: {{loopbacks: 10.50.25.0/24}}
uplink: {{nic: eth3, gateway: 203.0.113.1/24, range: 203.0.113.100-203.0.113.199}}
ceph: {{filesystems: {{shared: {{}}}}}}
incus: {{virtual_machines: false}}
"""


def assert_voters(lab, voters, nodes=NODES):
    """Check the members of all three quorums, and that no other host runs their daemons."""
    names = voters.split(", ")
    assert sorted(one["name"] for one in ceph(lab, "mon dump", "node3")["mons"]) == names
    for database in DATABASES:
        status = raft_status(lab, "node3", database)
        assert sorted(f"node{one}" for one in re.findall(r" at ssl:10.50.25.(\d)", status)) == names
    for node in nodes:
        running = set(lab.there(node, "ps -o comm= -C ceph-mon,ovn-northd,ceph-mgr,ceph-mds").stdout.split())
        expected = {"ceph-mon", "ovn-northd"} | (set() if node == "node2" else {"ceph-mgr", "ceph-mds"})
        assert running == (expected if node in names else set()), node


def gateways(lab, node="node1"):
    find = "ovn-nbctl --no-leader-only --bare --columns=chassis_name find HA_Chassis 'priority>0'"
    return set(lab.ssh(node, find).split())


def tolerated_losses(lab):
    """Return how many hosts may fail in a cluster that must be healthy."""
    return lab.report("doctor", lab.topology, "--timeout=60")["margin"]["hosts"]
