"""When the other disks are too few or too small for a disk to be removed."""

from pathlib import Path

import pytest

from meshctl.roles.ceph_osd.shrinking import capacity_blockers, replica_blockers, without_disk
from meshctl.topology import loads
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


def test_a_disk_that_just_holds_the_data_suffices_and_an_osd_without_figures_counts_as_empty():
    used = {2: (40 * GIB, 100 * GIB), 3: (45 * GIB, 100 * GIB)}
    homes = HOMES | {4: "node3"}
    assert list(capacity_blockers("node3", homes, STAYING | {4: "node3"}, used, 3)) == []
    assert list(capacity_blockers("node3", homes, STAYING | {4: "node3"}, used | {3: (45 * GIB + 1, 0)}, 3))


def test_the_data_of_a_hosts_last_disk_moves_to_the_other_hosts():
    used = dict.fromkeys(range(3), (10 * GIB, 100 * GIB))
    assert list(capacity_blockers("node3", HOMES, {0: "node1", 1: "node2"}, used, 2)) == []


def with_two_disks_each(pools="{incus: {}}", hosts=3):
    text = (golden.TOPOLOGIES / "triangle.yaml").read_text().replace("[/dev/sdb]", "[/dev/sdb, /dev/sdc]", hosts)
    return loads(text.replace("disks: [/dev/sdb]", "disks: []") + f"ceph: {{pools: {pools}}}\n", Path("my.yaml"))


@pytest.mark.parametrize(
    ("domain", "one_host", "left"),
    [("", False, "1 hosts"), ("", True, "2 disks"), ("osd", False, "2 disks"), ("host", True, "1 hosts")],
)
def test_the_failure_domain_decides_whether_disks_or_hosts_are_counted(domain, one_host, left):
    rest = with_two_disks_each(f"{{incus: {{failure_domain: {domain}}}}}" if domain else "{incus: {}}")
    (reason,) = replica_blockers(rest, {"incus": 3}, {0: "node1", 1: "node1"}, one_host=one_host)
    assert f"only {left} would be left" in reason


PAIRS = {0: "node1", 1: "node1", 2: "node2", 3: "node2"}


@pytest.mark.parametrize(
    ("hosts", "staying", "refused"),
    [
        (2, PAIRS, ["other"]),
        (2, {0: "node1", 1: "node1", 2: "node2"}, ["incus", "other"]),
        (3, PAIRS, ["incus", "other"]),
    ],
)
def test_two_hosts_keep_four_copies_only_with_two_disks_each(hosts, staying, refused):
    rest = with_two_disks_each("{incus: {}, other: {}}", hosts)
    assert [one.split("'")[1] for one in replica_blockers(rest, {"incus": 4, "other": 3}, staying)] == refused


def test_a_pool_that_does_not_exist_yet_needs_no_disk():
    assert list(replica_blockers(TRIANGLE, {}, {})) == []
