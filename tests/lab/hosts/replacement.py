"""Fill a cluster before a host is replaced, and check it afterwards."""

import json

from tests.lab.advice import is_healthy, status
from tests.lab.guests import instances, launch_containers
from tests.lab.hosts.recovery import SUM
from tests.lab.steps import NODES, ceph

DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}


def work(lab):
    """Create data in Ceph, an instance on each of two hosts, and a pool of the owner's. Return the data's checksum."""
    for node in NODES:
        lab.ssh(node, "mkdir", "/srv/fast")
        lab.ssh("node1", f"incus storage create fast dir source=/srv/fast --target {node} </dev/null")
    lab.ssh("node1", "incus storage create fast dir </dev/null")
    lab.ssh("node1", "head -c 64M /dev/urandom | rbd --id incus --no-progress import - incus/precious")
    launch_containers(lab, **{f"on-{node}": f"-s local --target {node}" for node in ("node1", "node3")})
    return lab.ssh("node1", SUM)


def whole(lab, hosts=3):
    """Check that meshctl and Ceph call the cluster healthy, and that every quorum has so many members."""
    assert is_healthy(report := status(lab, "--timeout=60")), report
    lab.ok("doctor", lab.topology, "--timeout=60")
    assert ceph(lab, "health", "node2")["status"] == "HEALTH_OK"
    assert_members(lab, hosts)


def raft_status(lab, node, database):
    return lab.ssh(node, f"ovs-appctl -t /run/ovn/ovn{database}_db.ctl cluster/status {DATABASES[database]}")


def assert_members(lab, hosts=3):
    counts = {database: raft_status(lab, "node2", database).count(" at ssl:") for database in DATABASES}
    counts["ceph"] = len(ceph(lab, "mon dump", "node2")["mons"])
    counts["incus"] = len(json.loads(lab.ssh("node2", "incus query /1.0/cluster/members")))
    assert counts == dict.fromkeys(counts, hosts)


def statuses(lab):
    return {name: state for name, (_, state) in instances(lab, "node2").items()}
