"""A disk is bypassed only if it alone is faulty and the other copies are complete, and only for as long as they are."""

import json
import math

import pytest

from meshctl.agent.observer import bypass, probation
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
    cluster.state = "active+undersized+degraded"
    cluster.run(60)
    assert cluster.held == [0]
    return cluster


@pytest.mark.parametrize(("commit", "tolerated", "more"), [(HANGS, 6, 2), (1.5, 55, 15), (3, 55, 15)])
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


@pytest.mark.parametrize("parent", ["meshctl.slice", r"system.slice/system-ceph\x2dosd.slice"])
def test_an_osd_that_waits_for_the_cpu_says_nothing_about_its_disk(cluster, parent):
    pressure = f"/sys/fs/cgroup/{parent}/ceph-osd@0.service/cpu.pressure"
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
        bypass.hold_down(bypassed.hosts[1], 1, {"host": "node2"}, probation.History("u1"))
    assert (bypassed.held, sorted(bypassed.keys)) == ([0], ["meshctl/bypass-history/0", "meshctl/bypass/0"])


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
    bypassed.hosts[0].commit = 0
    change(bypassed)
    assert (bypassed.run(3), bypassed.held, list(bypassed.keys)) == ([], [], ["meshctl/bypass-history/0"])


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


def pause(cluster, seconds=8):
    """Let the first disk pause, and return the faults at the end of the pause."""
    cluster.hosts[0].commit = HANGS
    faults = cluster.run(seconds)
    cluster.hosts[0].commit = 0.01
    return faults


def minutes_until_return(cluster):
    minutes = 0
    while cluster.held:
        assert minutes < 70, "the disk does not return"
        cluster.run(10)
        minutes += 1 / 6
    cluster.run(10)
    return round(minutes)


def skip(cluster, seconds):
    for host in cluster.hosts:
        host.now += seconds
    cluster.run(10)


def test_a_disk_that_pauses_once_returns_after_a_minute(cluster):
    (fault,) = pause(cluster)
    assert fault.evidence.endswith("is kept down until it answers well")
    assert (minutes_until_return(cluster), cluster.run(5), cluster.osds[0]["up"]) == (1, [], 1)
    writes = cluster.hosts[0].test_writes
    cluster.run(30)
    assert cluster.hosts[0].test_writes == writes


def test_the_delay_doubles_with_each_bypass_and_is_forgotten_after_three_hours(cluster):
    delays = []
    for idle in (0, 0, 0, probation.REMEMBERED):
        skip(cluster, idle)
        pause(cluster)
        delays.append(minutes_until_return(cluster))
    assert delays == [1, 2, 4, 1]


@pytest.mark.parametrize(("uuid", "duration"), [("u0", "a day, because it was bypassed 7 times"), ("old", "until")])
def test_repeated_faults_keep_a_disk_out_for_a_day_but_not_its_successor(cluster, uuid, duration):
    cluster.answer(probation.History(uuid, (cluster.hosts[0].now - 100,) * 6).store_command(0))
    assert duration in pause(cluster)[0].evidence
    skip(cluster, probation.LONG_DELAY - 300)
    cluster.run(120)
    assert cluster.held == ([0] if uuid == "u0" else [])
    cluster.run(200)
    assert cluster.held == []


@pytest.mark.parametrize(("commit", "reason"), [(HANGS, "it has an unfinished write"), (2, "a test write took 2.0 s")])
def test_a_disk_stays_out_for_as_long_as_it_answers_badly(bypassed, commit, reason):
    bypassed.hosts[0].commit = commit
    (fault,) = bypassed.run(300)
    assert (bypassed.held, fault.evidence.rpartition("because ")[2]) == ([0], reason)
    bypassed.hosts[0].commit = 0.01
    bypassed.run(40)
    bypassed.hosts[0].commit = commit  # One bad answer begins the trial anew.
    bypassed.run(5)
    bypassed.hosts[0].commit = 0.01
    assert minutes_until_return(bypassed) == 1


def test_a_disk_that_release_0_4_0_has_bypassed_returns(cluster):
    claim = {"host": "node1", "uuid": "u0", "symptom": "completed no request for 7 s", "path": "/dev/sdb"}
    cluster.keys["meshctl/bypass/0"] = json.dumps(claim | {"part": "osd.0 on /dev/sdb", "time": 1000.0})
    cluster.osds[0].update({"state": ["noup"], "up": 0, "in": 0})
    cluster.state = "active+undersized+degraded"
    skip(cluster, 600)
    assert minutes_until_return(cluster) == 1


@pytest.mark.parametrize(("other_returns", "held"), [(False, [0]), (True, [])])
def test_a_disk_that_hangs_in_its_own_recovery_is_bypassed_again(cluster, other_returns, held):
    pause(cluster)
    minutes_until_return(cluster)
    cluster.state = "active+undersized+degraded+remapped+backfilling"
    if other_returns:
        cluster.boot(1)
    pause(cluster, 10)
    assert cluster.held == held


def test_a_disk_that_is_steadily_slow_keeps_its_copy_and_is_noted(cluster):
    for host, commit in zip(cluster.hosts, (0.017, 0.66, 0.021), strict=True):
        host.commit = commit
    assert (cluster.run(200), cluster.held) == ([], [])
    (note,) = cluster.hosts[1].probe.judge().figures["slow_disks"]
    assert note == "osd.1 on /dev/sdb (MODEL_S123) took 0.66 s for a commit, against 0.017 s on another host"
    cluster.hosts[1].commit = 0.02
    cluster.run(35)
    assert cluster.hosts[1].probe.judge().figures["slow_disks"] == []


def test_a_hot_spot_on_one_disk_of_each_host_is_no_fault(cluster):
    for host in cluster.hosts:
        host.commit = 2
        cluster.add_disk(host, 0)
        cluster.add_disk(host, 0)
    assert (cluster.run(130), cluster.held) == ([], [])
