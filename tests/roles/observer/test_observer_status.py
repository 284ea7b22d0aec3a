"""`status`, `doctor`, the margin and the gate draw the same conclusions from the hosts' records."""

import json
from dataclasses import asdict

import pytest

from meshctl.agent.observer.record import Fault, ObserverRecord
from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import prognosis
from meshctl.contract.condition import Condition, Finding, PlacementGroup, State
from meshctl.host.fake import FakeHost
from meshctl.roles.observer import issues
from meshctl.roles.observer.role import ObserverRole
from meshctl.roles.observer.status import condition
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODES = ("node1", "node2", "node3")
DETAILS = {"role": "frr", "osd": "1", "path": "/dev/sdb", "unit": "incus.service", "restart": "incus restart web"}


def cluster_with(*names, age=0, **figures):
    """Return a cluster in which node2 has faults."""
    records = dict.fromkeys(NODES, ObserverRecord(1000, figures={"write_seconds": 0.004}))
    records["node2"] = ObserverRecord(
        1000 - age, [Fault(name, "it", "it is faulty", DETAILS) for name in names], figures
    )
    outputs = {name: f"1000\n{json.dumps(asdict(one))}" for name, one in records.items()}
    return cluster_of(TRIANGLE, [FakeHost(name).on("sh -c *observer*", text) for name, text in outputs.items()])


async def examined(cluster, *others):
    ceph = Condition(State.HEALTHY, "", findings=others, placement=(PlacementGroup("1.0", NODES, 2),))
    return Examination(TRIANGLE, {"ceph_health": ceph, "observer": await condition(cluster)})


async def test_a_disk_that_stalls_the_instances_comes_first_and_its_copy_does_not_count():
    found = await examined(cluster_with("writes-stalled", "disk-stalling"), Finding("other", "node1", "", ""))
    assert (found.state, found.effect) == ("broken", "instances on node2 cannot write")
    assert [one.issue for one in found.findings] == ["disk-stalling", "other", "writes-stalled"]
    assert str(prognosis(found)) == "it survives the loss of node2, but needs node1 and node3"


async def test_a_disk_that_lags_is_only_a_note_and_blocks_no_maintenance():
    found = await examined(cluster := cluster_with(slow_disks=["osd.1 took 0.66 s for a commit"]))
    (note,) = (await condition(cluster)).findings
    assert (note.issue, note.host, note.advisory, found.state) == ("disk-lagging", "node2", True, "healthy")
    assert await ObserverRole(TRIANGLE).verify(cluster) == []


async def test_an_empty_host_that_is_fenced_does_not_break_the_cluster():
    assert (await examined(cluster_with("writes-stalled", instances=[]))).state == "degraded"


@pytest.mark.parametrize(("age", "verdict"), [(5, "healthy"), (25, "unknown")])
async def test_an_old_record_is_unknown(age, verdict):
    assert (await examined(cluster_with(age=age))).state == verdict


async def test_one_instances_trouble_blocks_no_maintenance():
    found = await examined(cluster := cluster_with("instance-read-only"))
    assert (found.state, str(prognosis(found))) == ("degraded", "it survives the loss of any one host")
    assert await ObserverRole(TRIANGLE).verify(cluster) == []


async def test_a_failed_system_disk_explains_the_daemons_of_its_host():
    (problem,) = await ObserverRole(TRIANGLE).verify(cluster_with("daemon-failed", "system-disk-failed"))
    assert "switch node2 off" in problem.advice


async def test_a_host_that_hears_no_measurements_fails_the_gate():
    (problem,) = await ObserverRole(TRIANGLE).verify(cluster_with(heard=["node1"]))
    assert (problem.host, problem.seen) == ("node2", "none from node3")


@pytest.mark.parametrize("name", [*(one.name for one in issues.KNOWN if not one.advisory), "of-a-later-version"])
async def test_every_fault_has_advice(name):
    (finding,) = (await examined(cluster_with(name))).findings
    assert (finding.issue, finding.host, finding.fix[-1]) == (name, "node2", ".")


async def test_a_cluster_of_an_earlier_release_has_no_such_layer():
    cluster = cluster_of(TRIANGLE, [FakeHost(name).on("sh -c *observer*", "") for name in NODES])
    assert (await condition(cluster), await ObserverRole(TRIANGLE).verify(cluster)) == (None, [])
