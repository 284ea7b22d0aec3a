"""A host is lost for good and another machine takes its place: real daemons, a fresh system, empty disks, a new key."""

import pytest

from tests.lab.hosts.recovery import SUM
from tests.lab.hosts.replacement import assert_members, statuses, whole, work
from tests.lab.steps import ceph, fingerprint, hardware, process, refused, running_cluster, wait_for_step

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("re")


def test_a_lost_host_is_replaced(lab):
    before = work(lab)
    hardware(lab, "power-off", "node3")
    hardware(lab, "renew", "node3")
    key = fingerprint(lab, "node3")

    silent = lab.call("replace", lab.topology, "node3", "--yes", "node3")
    assert silent.returncode == 1
    assert f"--host-key {key}" in silent.stderr
    wrong = lab.call("replace", lab.topology, "node3", "--yes", "node3", "--host-key", "SHA256:another")
    assert wrong.returncode == 1
    unnamed = lab.call("replace", lab.topology, "node3", "--yes", "node2", "--host-key", key)
    assert unnamed.returncode == 1
    for told in ("Ceph monitor node3", "osd.", "member node3 of OVN_Southbound", "chassis node3 of OVN", "is lost"):
        assert told in unnamed.stderr, unnamed.stderr
    assert_members(lab)

    assert "there is no directory /srv/fast" in refused(lab, "replace", "node3", "--yes", "node3", "--host-key", key)
    assert_members(lab)
    lab.ssh("node3", "mkdir", "/srv/fast")

    report = lab.report("replace", lab.topology, "node3", "--yes", "node3", "--host-key", key)
    print(f"replaced in {report['wall_s']:.0f} s; critical path {' '.join(report['critical_path'])}")
    assert report["ok"]
    whole(lab)
    assert osds(lab) == 3
    assert lab.ssh("node1", SUM) == before
    assert statuses(lab) == {"on-node1": "RUNNING"}
    assert '"source": "/srv/fast"' in lab.ssh("node1", "incus", "query", "'/1.0/storage-pools/fast?target=node3'")

    again = lab.report("replace", lab.topology, "node3", "--yes", "node3", "--host-key", key)
    assert (again["ok"], again["changed"], again["forgotten"]) == (True, 0, {})


def test_a_host_that_lives_is_not_replaced_by_another(lab):
    """Its machine is at its place and holds all that is counted: nothing is forgotten, nothing changed."""
    done = lab.report("replace", lab.topology, "node2", "--yes", "node2")
    assert (done["ok"], done["changed"], done["forgotten"]) == (True, 0, {})


def test_the_founder_is_replaced_with_a_used_disk_and_the_run_is_killed_half_way(lab):
    before = lab.ssh("node2", SUM)
    hardware(lab, "renew", "node1")
    lab.ssh("node1", "mkdir", "/srv/fast")  # or it would be refused, before anything is forgotten
    lab.ssh("node1", "mkfs.ext4 -q /dev/sdb")
    options = ("--host-key", fingerprint(lab, "node1"))
    assert "--wipe node1:/dev/sdb" in refused(lab, "replace", "node1", "--yes", "node1", *options)
    assert_members(lab)
    options += ("--wipe", "node1:/dev/sdb")
    with process(lab, "replace", lab.topology, "--yes", "node1", *options, "node1") as run:
        wait_for_step(lab, run, "replace", "ovn.remove-from@node1", 300)
    report = lab.report("replace", lab.topology, "node1", "--yes", "node1", *options)
    assert report["ok"]
    whole(lab)
    assert osds(lab) == 3
    assert lab.ssh("node2", SUM) == before


def osds(lab) -> int:
    """That are known, up and in."""
    dump = ceph(lab, "osd dump", "node2")["osds"]
    assert all(osd["up"] and osd["in"] for osd in dump)
    return len(dump)
