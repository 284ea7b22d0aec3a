"""When the other disks are too few or too small for a disk to be removed."""

from meshctl.roles.ceph_osd.shrinking import capacity_blockers, replica_blockers, without_disk
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
HOMES = {0: "node1", 1: "node2", 2: "node3", 3: "node3"}
STAYING = {osd: host for osd, host in HOMES.items() if osd != 3}
GIB = 1 << 20


def test_the_only_disk_of_one_of_three_hosts_is_needed_for_three_copies():
    node = TRIANGLE.nodes[2]
    rest = without_disk(TRIANGLE, node, node.disks[0])
    assert list(replica_blockers(rest, {"incus": 3}, STAYING)) == [
        "pool 'incus' keeps 3 copies, but only 2 hosts would be left for them"
    ]
    assert (
        list(replica_blockers(rest, {"incus": 2}, STAYING))
        == list(replica_blockers(TRIANGLE, {"incus": 3}, STAYING))
        == []
    )


def test_a_disk_that_is_down_takes_no_copies():
    assert list(replica_blockers(TRIANGLE, {"incus": 3}, {0: "node1", 1: "node2"}))


def test_with_a_copy_on_every_host_the_data_must_fit_on_the_same_host():
    used = {0: (90 * GIB, 1000 * GIB), 1: (90 * GIB, 1000 * GIB), 2: (45 * GIB, 100 * GIB), 3: (45 * GIB, 100 * GIB)}
    assert list(capacity_blockers("node3", HOMES, STAYING, used, 3)) == [
        "90 GiB would have to fit into 85 GiB on node3"
    ]
    assert list(capacity_blockers("node3", HOMES, STAYING, used, 2)) == []
