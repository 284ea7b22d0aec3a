"""A disk is bypassed only if it alone is faulty and the other copies are complete, and only for as long as they are."""

import math

import pytest

from meshctl.agent.observer import bypass
from tests.fakes.observed_ceph import ObservedCluster

HANGS = math.inf


@pytest.fixture
def cluster(tmp_path):
    cluster = ObservedCluster(tmp_path)
    assert cluster.run(25) == []
    return cluster


@pytest.fixture
def bypassed(cluster):
    cluster.hosts[0].commit = HANGS
    cluster.run(8)
    cluster.hosts[0].commit, cluster.state = 0, "active+undersized+degraded"
    cluster.run(60)
    assert cluster.held == [0]
    return cluster


@pytest.mark.parametrize(("commit", "tolerated", "more"), [(HANGS, 6, 2), (0.7, 55, 10), (3, 55, 15)])
def test_a_faulty_disk_is_kept_down_and_named(cluster, commit, tolerated, more):
    cluster.hosts[1].commit = commit
    assert cluster.run(tolerated) == []
    (fault,) = cluster.run(more)
    assert (fault.issue, fault.part) == ("disk-bypassed", "osd.1 on /dev/sdb (MODEL_S123)")
    assert (cluster.held, cluster.osds[1]["up"]) == ([1], 0)


def test_a_disk_that_hangs_in_a_read_is_found_by_the_counters_of_the_kernel(cluster):
    host = cluster.hosts[0]
    host.commit = 0
    host.write("/var/lib/ceph/osd/ceph-0/whoami", "0")
    host.path("/var/lib/ceph/osd/ceph-0/block").symlink_to(host.path("/dev/sdb"))
    host.write("/sys/class/block/sdb/stat", "50 0 0 0 70 0 0 0 0 0 0")
    assert cluster.run(20) == []
    host.write("/sys/class/block/sdb/stat", "50 0 0 0 70 0 0 0 2 0 0")
    cluster.run(9)
    assert cluster.held == [0]


@pytest.mark.parametrize("commits", [(3, 3, 3), (9, 2, 2), (HANGS, HANGS, 0.01), (0.2, 0.001, 0.001), (0, 0, 0)])
def test_no_disk_stands_out(cluster, commits):
    for host, commit in zip(cluster.hosts, commits, strict=True):
        host.commit = commit
    assert (cluster.run(130), cluster.held) == ([], [])


def test_a_hard_disk_is_not_compared_with_ssds(cluster):
    cluster.classes[0], cluster.hosts[0].commit = "hdd", 9
    assert cluster.run(130) == []
    cluster.hosts[0].commit = HANGS
    cluster.run(35)
    assert cluster.held == [0]


def test_an_osd_that_waits_for_the_cpu_says_nothing_about_its_disk(cluster):
    pressure = r"/sys/fs/cgroup/system.slice/system-ceph\x2dosd.slice/ceph-osd@0.service/cpu.pressure"
    cluster.hosts[0].write(pressure, "some avg10=93.00 avg60=90.00")
    cluster.hosts[0].commit = 9
    assert cluster.run(130) == []


def test_the_time_for_which_the_whole_host_stood_still_does_not_count(cluster):
    cluster.hosts[0].commit = 3
    cluster.hosts[0].now += 100
    assert cluster.run(2) == []


@pytest.mark.parametrize(
    ("commit", "change", "reason"),
    [
        (HANGS, lambda one: one.osds[2].update(up=0), "osd.2 on node3 is down"),
        (HANGS, lambda one: vars(one.hosts[2]).update(lost=True), "node3 is not heard"),
        (HANGS, lambda one: vars(one).update(state="active+recovering+degraded"), "groups are degraded"),
        (HANGS, lambda one: vars(one).update(state="active+clean+inconsistent"), "groups are inconsistent"),
        (HANGS, lambda one: vars(one).update(flags="nodown"), "nodown"),
        (HANGS, lambda one: vars(one).update(may_stop=False), "unsafe to stop"),
        (HANGS, lambda one: one.hosts[0].settings.update(bypass=False), "ceph.bypass_disks"),
        (2, lambda one: vars(one).update(state="active+clean+scrubbing+deep"), "a scrub"),
        (2, lambda one: vars(one).update(size=2), "without redundancy"),
    ],
)
def test_a_disk_that_must_stay_is_only_reported(cluster, commit, change, reason):
    change(cluster)
    cluster.hosts[0].commit = commit
    (fault,) = cluster.run(80)
    assert (fault.issue, cluster.held, cluster.keys) == ("disk-stalling", [], {})
    assert reason in fault.evidence


def test_only_one_host_bypasses_at_a_time_even_with_an_outdated_view(bypassed):
    with pytest.raises(OSError, match="another host"):
        bypass.hold_down(bypassed.hosts[1], 1, {"host": "node2"})
    assert (bypassed.held, list(bypassed.keys)) == ([0], ["meshctl/bypass/0"])


@pytest.mark.parametrize(
    "change",
    [
        lambda one: one.osds[1].update(up=0),
        lambda one: vars(one.hosts[1]).update(lost=True),
        lambda one: vars(one).update(state="undersized+peered"),
        lambda one: one.osds[0].update(uuid="new"),
        lambda one: one.osds[0].update(state=[]),
    ],
    ids=["another OSD is down", "a host is lost", "data is unavailable", "new disk", "the owner ends it"],
)
def test_a_bypass_ends(bypassed, change):
    change(bypassed)
    assert (bypassed.run(3), bypassed.held, bypassed.keys) == ([], [], {})


def test_a_bypass_ends_when_a_second_disk_hangs(bypassed):
    bypassed.hosts[1].commit = HANGS
    bypassed.run(14)
    assert bypassed.held == []


def test_the_other_hosts_free_the_id_of_an_osd_whose_host_is_replaced(bypassed):
    bypassed.hosts[0].lost, bypassed.osds[0]["uuid"] = True, "new"
    bypassed.run(30)
    assert bypassed.held == []


def test_the_owners_own_flag_stays(cluster):
    cluster.osds[0].update(state=["noup"], up=0)
    cluster.hosts[0].commit = HANGS
    cluster.run(20)
    cluster.osds[1]["up"] = 0
    cluster.run(20)
    assert (cluster.held, cluster.keys) == ([0], {})
