"""Each rule that prevents or ends the bypass of a disk decides by itself."""

import json
import math
from types import SimpleNamespace

import pytest

from meshctl.agent.observer import bypass, osd_disks, osds, probation
from meshctl.agent.observer.bypass import SETTLING, Storage
from meshctl.agent.observer.osd_disks import HUNG, UNUSABLE
from tests.fakes.observed_ceph import ObservedCluster

DEGRADED = "active+undersized+degraded"


@pytest.fixture
def cluster(tmp_path):
    return ObservedCluster(tmp_path)


@pytest.fixture
def node1(cluster):
    return cluster.hosts[0]


def all_usable(_osd, _host):
    return ""


def claim(cluster, osd, host, *, age=0, held=True):
    names = {"host": host, "uuid": f"u{osd}", "part": f"osd.{osd}", "path": "/dev/sdb", "symptom": "hung"}
    cluster.keys[f"{bypass.KEYS}{osd}"] = json.dumps({**names, "time": cluster.hosts[0].now - age})
    if held:
        cluster.osds[osd].update(up=0, state=["noup"])


def obstacle(node1, storage=None):
    return (storage or Storage.read(node1)).obstacle(0, "node1", all_usable)


def test_the_owners_flag_is_no_bypass(cluster, node1):
    cluster.osds[0]["state"] = ["noup"]
    assert not Storage.read(node1).is_held(0)


def test_the_claim_of_another_host_is_an_obstacle_before_its_osd_is_down(cluster, node1):
    claim(cluster, 1, "node2", held=False)
    assert obstacle(node1) == "a disk of node2 is already bypassed"


def test_the_maintenance_of_another_host_and_a_missing_manager_are_obstacles(node1):
    storage = Storage.read(node1)
    storage.osdmap["crush_node_flags"] = {"node1": ["noout"]}
    assert obstacle(node1, storage) == ""
    storage.status["mgrmap"]["available"] = False
    assert obstacle(node1, storage) == "no manager reports the state of the other copies"
    storage.osdmap["crush_node_flags"]["node3"] = ["noout"]
    assert obstacle(node1, storage) == "node3 is in maintenance"


def test_an_osd_that_is_out_holds_no_copy(cluster, node1):
    cluster.osds[1].update({"up": 0, "in": 0})
    assert obstacle(node1) == ""


def test_a_second_disk_of_a_host_may_be_bypassed_although_the_first_has_degraded_the_data(cluster, node1):
    cluster.add_disk(node1, 0.01)
    cluster.state = DEGRADED
    assert obstacle(node1) == "placement groups are degraded"
    claim(cluster, 3, "node1")
    assert obstacle(node1) == ""


def test_a_disk_that_was_never_bypassed_has_not_returned(cluster, node1):
    for osd in cluster.osds:
        osd["up_from"] = 0
    assert not Storage.read(node1).is_last_to_return(0)


def stays_after_review(cluster):
    bypass.review(cluster.hosts[0], Storage.read(cluster.hosts[0]), all_usable)
    return f"{bypass.KEYS}0" in cluster.keys


@pytest.mark.parametrize("fault", ["no flag", "still up", "blocked"])
@pytest.mark.parametrize(("age", "stays"), [(SETTLING, True), (SETTLING + 1, False)])
def test_a_bypass_that_has_failed_ends_when_it_has_had_time_to_settle(cluster, fault, age, stays):
    claim(cluster, 0, "node1", age=age, held=fault != "no flag")
    if fault == "still up":
        cluster.osds[0]["up"] = 1
    if fault == "blocked":
        cluster.state = "peered"
    assert stays_after_review(cluster) is stays


@pytest.mark.parametrize(
    ("is_in", "state", "stays"), [(0, "active+clean", True), (0, DEGRADED, False), (1, "active+clean", False)]
)
def test_the_loss_of_another_osd_ends_a_bypass_unless_the_data_has_all_its_copies(cluster, is_in, state, stays):
    claim(cluster, 0, "node1")
    cluster.osds[0]["in"], cluster.osds[1]["up"], cluster.state = is_in, 0, state
    assert stays_after_review(cluster) is stays


def test_a_claim_without_the_flag_is_not_reported_as_a_bypass(cluster, node1):
    claim(cluster, 0, "node1", held=False)
    assert node1.probe.judge().faults == []


@pytest.mark.parametrize(("age", "held"), [(probation.FIRST_DELAY - 1, [0]), (probation.FIRST_DELAY, [])])
def test_a_disk_that_has_passed_its_trial_waits_for_its_delay(cluster, node1, age, held):
    claim(cluster, 0, "node1", age=age)
    node1.probe._trials[0, node1.now - age] = SimpleNamespace(is_passed=True, failure="")
    node1.probe._return_recovered_disks(Storage.read(node1))
    assert cluster.held == held


def tell_delays(cluster, delays):
    """Let node2 and node3 send the delays of their disks."""
    for host, own in zip(cluster.hosts[1:], delays, strict=True):
        host.peers.share(osds.TOPIC, {"delays": own, "faulty": False})


def test_an_osd_is_of_no_use_if_its_disk_hangs_or_its_host_is_not_heard(cluster, node1):
    why_unusable = node1.probe._why_unusable
    tell_delays(cluster, [{"1": osd_disks.HANG}, {"2": osd_disks.HANG - 1}])
    assert (why_unusable(1, "node2"), why_unusable(2, "node3")) == ("the disk of osd.1 on node2 hangs", "")
    node1.sleep(osds.LOST)
    assert why_unusable(2, "node3") == ""
    node1.sleep(1)
    assert (why_unusable(2, "node3"), why_unusable(9, "a host without an observer")) == ("node3 is not heard", "")


def test_a_disk_is_not_compared_with_one_that_is_bypassed(cluster, node1):
    claim(cluster, 1, "node2")
    tell_delays(cluster, [{"1": 60}, {"2": 0.5}])
    assert node1.probe._slowest_of_other_hosts(Storage.read(node1), "ssd") == [0.5]


def test_the_disk_of_a_purged_osd_gets_no_verdict(node1):
    node1.probe._disks = {osd: osd_disks.DiskHistory(queues={"sdb": (0, math.inf)}) for osd in (0, 9)}
    assert [(osd, verdict) for osd, verdict, _ in node1.probe._verdicts(Storage.read(node1))] == [(0, HUNG)]


@pytest.mark.parametrize("reason", ["without redundancy", "a run of meshctl", "a scrub"])
def test_some_obstacles_keep_a_slow_disk_in_service_but_not_a_hung_one(cluster, node1, reason):
    cluster.size = 2 if reason == "without redundancy" else 3
    node1.lock_is_held = lambda: reason == "a run of meshctl"
    node1.probe._busy = node1.now - (0 if reason == "a scrub" else math.inf)
    storage = Storage.read(node1)
    assert reason in node1.probe._obstacle(storage, 0, UNUSABLE)
    assert node1.probe._obstacle(storage, 0, HUNG) == ""


def test_a_scrub_that_ended_a_minute_ago_is_no_obstacle(node1):
    node1.probe._busy = node1.now - osd_disks.SLOW_FOR
    assert node1.probe._obstacle(Storage.read(node1), 0, UNUSABLE) == ""
