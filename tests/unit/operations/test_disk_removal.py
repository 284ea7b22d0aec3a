"""`disk remove` purges an OSD only after Ceph has moved its data, and only if the other disks can hold that data."""

from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from meshctl.errors import RefusedError
from meshctl.operations.disk_removal import RemoveDisk, removal_state
from meshctl.roles.ceph_osd import shrinking
from meshctl.services.disks import Verdict
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.fakes.ceph import UUID, World
from tests.fakes.disk_host import DiskHost
from tests.roles import golden
from tests.unit.operations.sessions import session

_TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()
MESH = loads(_TRIANGLE.replace("[/dev/sdb]", "[/dev/sdb, /dev/sdc]", 1), Path("my.yaml"))
NODE = MESH.nodes[0]
DISK = NODE.disks[1]
OSD, GIB = 1, 1 << 30
REWEIGHT, PURGE = "osd crush reweight", "osd purge-actual"


@dataclass
class Ceph(World):
    """A cluster with disks of 8 GiB, which moves the data off an OSD without weight unless it `is_stuck`."""

    is_stuck: bool = False
    status: dict = field(default_factory=lambda: {"pgmap": {}})

    def on_osd_df(self, _):
        numbers = [osd["osd"] for osd in self.osds.values()]
        return {"nodes": [{"id": osd, "kb_used": self.used.get(osd, 0) >> 10, "kb": 8 << 20} for osd in numbers]}

    def on_osd_safe_to_destroy(self, _):
        return (0, "{}") if self.weights.get(OSD) == 0 and not self.is_stuck else (-16, "")


@pytest.fixture
def ceph(monkeypatch):
    monkeypatch.setattr(shrinking, "STALLED", 0)
    return Ceph(pools={"incus": {"size": 3}}, serving="active+clean", used={OSD: 2 * GIB})


@pytest.fixture
def cluster(ceph):
    hosts = {node.name: DiskHost(name=node.name, world=ceph) for node in MESH.nodes}
    disks = [(hosts[node.name], disk.path) for node in MESH.nodes for disk in node.disks]
    for number, (host, path) in enumerate(disks):
        host.put_osd(path, number)
        host.active.add(f"ceph-osd@{number}.service")
        host.started(f"ceph-osd@{number}.service")
    return cluster_of(MESH, hosts)


async def remove(cluster, **confirmed):
    place = replace(await removal_state(NODE, DISK, cluster), **confirmed)
    return await RemoveDisk(NODE, DISK, place).run(session(cluster))


def told(ceph):
    return [command["prefix"] for command in ceph.told if command["prefix"] in {REWEIGHT, PURGE}]


def problem(report):
    (found,) = (problem for result in report.results for problem in result.problems)
    return found


async def test_the_osd_is_emptied_and_then_purged(cluster, ceph):
    report = await remove(cluster)
    assert told(ceph) == [REWEIGHT, PURGE]
    assert sorted(osd["osd"] for osd in ceph.osds.values()) == [0, 2, 3]
    assert "delete /dev/sdc from the disks of node1" in report.notes[-1]


async def test_an_interrupted_removal_continues(cluster, ceph):
    ceph.weights[OSD] = 0
    assert (await remove(cluster)).ok
    assert told(ceph) == [PURGE]
    assert not any("its data moves" in reason for reason in cluster.host(NODE).reasons)


async def test_a_repeated_removal_spares_another_osd_that_is_down(cluster, ceph):
    await remove(cluster)
    ceph.hosts[7] = NODE.name
    ceph.add_osd(7, up=False)
    place = await removal_state(NODE, DISK, cluster)
    assert (place.daemons, place.state, place.ready) == ((), ("the disk has no OSD of this cluster",), True)
    cluster.host(NODE).forget()
    assert (await remove(cluster)).ok
    assert cluster.host(NODE).ran == []


async def test_the_question_names_the_osd_and_its_data(cluster, ceph):
    ceph.used[OSD] = 1000 << 20
    place = await removal_state(NODE, DISK, cluster)
    assert (place.daemons, place.state, place.ready) == (("osd.1",), ("the disk holds 1000 MiB",), True)


async def test_the_osd_of_a_dead_disk_is_removed(cluster, ceph):
    cluster.host(NODE).gone.add(DISK.path)
    ceph.osds[UUID.format(OSD)]["up"] = 0
    assert (await removal_state(NODE, DISK, cluster)).state == ("its OSD is down",)
    ceph.is_stuck = True
    assert "To keep the disk" not in problem(await remove(cluster)).advice
    ceph.is_stuck = False
    assert (await remove(cluster)).ok
    assert told(ceph) == [REWEIGHT, PURGE]


@pytest.mark.parametrize("state", ["up", "in"])
async def test_another_osd_of_the_host_takes_the_data_only_if_it_serves(cluster, ceph, state):
    ceph.osds[UUID.format(0)][state] = 0
    with pytest.raises(RefusedError, match="keeps 3 copies, but only 2 hosts would be left"):
        await remove(cluster)


async def test_the_data_must_fit_on_the_other_disk(cluster, ceph):
    ceph.used[0] = 5 * GIB
    with pytest.raises(RefusedError, match=r"7 GiB would have to fit into 6\.8 GiB on node1"):
        await remove(cluster)


@pytest.mark.parametrize(
    ("fault", "seen"), [({"is_stuck": True}, "no such thing"), ({"serving": "active+undersized"}, "active+undersized")]
)
async def test_an_osd_whose_data_has_not_moved_keeps_running(cluster, ceph, fault, seen):
    vars(ceph).update(fault)
    report = await remove(cluster)
    assert problem(report).what.endswith(seen)
    assert "`ceph osd crush reweight osd.1 0.0078`" in problem(report).advice
    assert (told(ceph), report.notes) == ([REWEIGHT], ())
    assert ceph.osds[UUID.format(OSD)]["up"]


async def test_a_disk_that_has_changed_since_the_question_stays(cluster, ceph):
    assert "has changed since the confirmation" in problem(await remove(cluster, daemons=("osd.7",))).what
    assert told(ceph) == []


async def test_the_remaining_osds_of_a_split_disk_are_removed_although_one_is_purged(cluster, ceph, monkeypatch):
    found = await shrinking.find_osds(NODE, DISK, cluster.host(NODE))
    split = replace(found, verdict=Verdict.PURGED, osds=(*found.osds, replace(found.osds[0], id=9)))
    monkeypatch.setattr(shrinking, "find_osds", AsyncMock(return_value=split))
    ceph.is_stuck = True
    assert "`ceph osd crush reweight osd.1 0.0039 && " in problem(await remove(cluster)).advice
