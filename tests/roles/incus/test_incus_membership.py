"""A member of Incus that was permanently lost."""

import subprocess
from dataclasses import replace

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, RefusedError, WaitError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import membership, purged
from tests.clusters import cluster_of
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, World
from tests.fakes.membership_host import Nobody
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]


class Quick(IncusHost):
    async def until(self, what, probe, *, timeout, every=0.2):  # type: ignore[no-untyped-def]  # noqa: ASYNC109
        await super().until(what, probe, timeout=min(timeout, 0.05), every=min(every, 0.001))


@pytest.fixture
def incus() -> World:
    world = incusworld.world(TRIANGLE).found("node1", "node2", "node3")
    world.status["node3"] = "Offline"
    world.tables.running.clear()
    world.tables.sql(
        "DELETE FROM instances WHERE name = 'db'", "UPDATE nodes SET heartbeat = '2000-01-01' WHERE id = 3"
    )
    world.tables.add("idle", "node3", running=False)
    world.tables.add("scratch", "node3", devices={"root": {"type": "disk", "pool": "local", "path": "/"}})
    world.tables.add("other", "node1")
    return world


def cluster(incus: World, place: FakeHost | None = None) -> tuple[FakeHost, Cluster]:
    there = place or FakeHost(name="node3").on("test *", status=1)
    others = [Quick(name=name, world=incus) for name in ("node1", "node2")]
    return there, cluster_of(TRIANGLE, [*others, there])


@pytest.mark.parametrize("place", [None, Nobody(name="node3")])
async def test_instances_on_ceph_go_on_and_the_member_goes(incus: World, place: FakeHost | None) -> None:
    there, mesh = cluster(incus, place)
    assert await membership.stale_members(NODE3, there, mesh) == [
        "instance web moves to another host",
        "instance idle moves to another host",
        "instance scratch is lost: its disks were on the host",
        "node3's membership in Incus, with its local volumes",
    ]
    await membership.remove_member(NODE3, there, mesh)
    assert incus.tables.done == ["web to node2", "idle to node1", "start web"]
    assert incus.fenced == {"10.50.1.3:0/0"}
    assert list(incus.members) == ["node1", "node2"]
    assert "10.50.1.3:8443" not in incus.raft
    assert await membership.stale_members(NODE3, there, mesh) == []


@pytest.mark.parametrize(("free", "chosen"), [((8, 4), "node1"), ((4, 8), "node2"), ((0, 0), "node2")])
async def test_an_instance_goes_where_most_memory_is_free_and_is_never_left_behind(incus, free, chosen):
    incus.tables.memory(node1=free[0], node2=free[1])
    await membership.remove_member(NODE3, *cluster(incus))
    assert "web" in incus.tables.on(chosen)


async def test_a_run_that_failed_between_taking_over_and_starting_is_gone_on_with(incus: World) -> None:
    there, mesh = cluster(incus)
    incus.tables.failing = {"idle to node1"}
    with pytest.raises(CommandError):
        await membership.remove_member(NODE3, there, mesh)
    incus.tables.failing = set()
    await membership.remove_member(NODE3, there, mesh)
    assert incus.tables.done == ["web to node2", "idle to node1", "start web"]


async def test_nothing_is_lost_while_nobody_can_take_it_over(incus: World) -> None:
    """The others may be evacuated, or look Offline for a minute after the death."""
    incus.status |= {"node1": "Evacuated", "node2": "Offline"}
    there, mesh = cluster(incus)
    with pytest.raises(WaitError, match="can take over instances") as caught:
        await membership.remove_member(NODE3, there, mesh)
    assert "node1 is Evacuated" in caught.value.seen
    assert "web" in incus.tables.on("node3")
    assert list(incus.members) == ["node1", "node2", "node3"]


async def test_a_member_is_not_dead_because_all_look_dead(incus: World) -> None:
    """For some seconds after a leader's death Incus calls every member Offline, also those that live."""
    incus.status |= {"node1": "Offline", "node2": "Offline"}
    there, mesh = cluster(incus)
    with pytest.raises(WaitError) as caught:
        await membership.remove_member(NODE3, there, mesh)
    assert caught.value.seen == "all members are listed as Offline"
    assert list(incus.members) == ["node1", "node2", "node3"]


async def test_an_instance_that_does_not_start_is_told_of_and_stops_nobody(incus: World) -> None:
    there, mesh = cluster(incus)
    incus.tables.failing = {"start web"}
    notes: list[str] = []
    await membership.remove_member(NODE3, there, replace(mesh, note=notes.append))
    assert list(incus.members) == ["node1", "node2"]
    (note,) = notes
    assert note.startswith("instance web (default) was moved to node2 but does not start: ")


async def test_a_successor_that_has_joined_stays(incus: World) -> None:
    there, mesh = cluster(incus, FakeHost(name="node3").on("test -e *"))
    assert await membership.stale_members(NODE3, there, mesh) == []
    await membership.remove_member(NODE3, there, mesh)
    assert list(incus.members) == ["node1", "node2", "node3"]
    assert "10.50.1.3:8443" in incus.raft


@pytest.mark.parametrize("status", ["Evacuated", "Evacuating", "Restoring"])
async def test_a_member_that_died_while_it_was_evacuated_goes(incus: World, status: str) -> None:
    """Incus never calls it Offline."""
    incus.status["node3"] = status
    incus.unheard = {"node3"}
    there, mesh = cluster(incus)
    await membership.remove_member(NODE3, there, mesh)
    assert list(incus.members) == ["node1", "node2"]


@pytest.mark.parametrize("status", ["Online", "Evacuated"])
async def test_a_member_that_lives_is_left_alone(incus: World, status: str) -> None:
    incus.status["node3"] = status
    there, mesh = cluster(incus)
    with pytest.raises(RefusedError, match=f"the Incus member is {status}"):
        await membership.remove_member(NODE3, there, mesh)
    assert list(incus.members) == ["node1", "node2", "node3"]


# A host whose Incus was purged

MOUNTS = """/dev/sda1 / ext4 rw 0 0
/dev/rbd0 /var/lib/incus/storage-pools/remote/containers/web ext4 rw 0 0
/dev/sdc1 /var/lib/incus/storage-pools/local/containers/scratch ext4 rw 0 0
/dev/rbd1 /var/lib/incus/storage-pools/remote/containers/other ext4 rw 0 0
/dev/rbd2 /mnt/var/lib/incus/storage-pools/remote/containers/idle ext4 rw 0 0
"""
STOP, RELEASE = "sh -c systemctl stop --no-block *", "/usr/bin/python3 * release *"


def purged_host(incus: World, events: list[str]) -> FakeHost:
    """Return node3 with a daemon and an instance that still run. `events` records what is done to them, and when."""
    host = FakeHost(name="node3", files={"/proc/mounts": text(MOUNTS)}).on("test -e *", status=1).on("test ! -e *")
    host.on("systemctl show *", "Id=incus.service\nActiveState=active\n")
    incus.status["node3"] = "Online"

    def stop() -> None:
        events.append("stop")
        incus.status["node3"] = "Offline"
        host.on("systemctl show *")

    def release() -> None:
        events.append(f"release after {[*incus.fenced, *incus.tables.done]}")

    return host.on(STOP, then=stop).on(RELEASE, then=release)


async def test_a_purged_host_ends_its_daemon_and_instances_before_they_start_elsewhere(incus: World) -> None:
    events: list[str] = []
    there, mesh = cluster(incus, purged_host(incus, events))
    listed = await membership.stale_members(NODE3, there, mesh)
    assert [line for line in listed if "killed" in line] == ["instance web still runs on node3, and is killed there"]
    assert there.ran == []
    await membership.remove_member(NODE3, there, mesh)
    assert events == ["stop", "release after []"]
    assert incus.tables.done == ["web to node2", "idle to node1", "start web"]
    assert incus.fenced == {"10.50.1.3:0/0"}


async def test_a_disk_that_stays_open_is_a_note_and_the_host_is_fenced(incus: World) -> None:
    there, mesh = cluster(incus, purged_host(incus, []).on(RELEASE, status=1, stderr="still open: container_web\n"))
    notes: list[str] = []
    await membership.remove_member(NODE3, there, replace(mesh, note=notes.append))
    assert (notes, incus.fenced) == (["node3: still open: container_web"], {"10.50.1.3:0/0"})


async def test_a_daemon_that_has_its_database_is_not_killed_and_nor_are_its_instances(incus: World) -> None:
    there, mesh = cluster(incus, purged_host(incus, []).on("test ! -e *", status=1))
    with pytest.raises(RefusedError, match="the Incus member is Online"):
        await membership.remove_member(NODE3, there, mesh)
    assert there.ran == []


async def test_a_purged_daemon_keeps_its_vote_while_another_member_is_offline(incus: World) -> None:
    there, mesh = cluster(incus, purged_host(incus, []))
    incus.status["node2"] = "Offline"
    with pytest.raises(WaitError, match="node2 is Offline"):
        await membership.remove_member(NODE3, there, mesh)
    assert there.ran == []


async def test_only_empty_mount_points_are_deleted(tmp_path) -> None:
    host = FakeHost().on("test -d *").on("sh -c *")
    await purged.delete_mount_points(host, ["remote"])
    script = host.ran[0].removeprefix("sh -c ").removesuffix(" sh /var/lib/incus/storage-pools/remote")
    for directory in ("empty/containers/web", "empty/custom", "used/containers/web/rootfs", "used/images"):
        (tmp_path / directory).mkdir(parents=True)
    for pool in ("empty", "used"):
        subprocess.run(["sh", "-c", script, "sh", tmp_path / pool], check=True)  # noqa: ASYNC221
    left = sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*"))
    assert left == ["used", "used/containers", "used/containers/web", "used/containers/web/rootfs"]


# Leaving alive


async def test_a_member_that_lives_is_evacuated_and_leaves(incus: World) -> None:
    incus.status["node3"] = "Online"
    incus.tables.sql("UPDATE instances SET node_id = 1")  # as the role instances has moved them
    there, mesh = cluster(incus)
    for _ in range(2):
        await membership.leave(NODE3, there, mesh)
    assert list(incus.members) == ["node1", "node2"]
    assert incus.tables.on("node1") == ["idle", "other", "scratch", "web"]


async def test_it_does_not_leave_while_an_instance_stays(incus: World) -> None:
    incus.status["node3"] = "Evacuated"
    there, mesh = cluster(incus)
    with pytest.raises(RefusedError, match=r"instances remain on this host: web \(default\), idle \(default\)"):
        await membership.leave(NODE3, there, mesh)
    assert "node3" in incus.members


def kept_from(incus, *members):
    """A cluster whose projects may not use these members."""

    allowed = incus.tables.incus

    def restricted(method, path, *more, **options):
        if path.endswith(tuple(f"target={name}" for name in members)):
            raise OSError("Incus: Project isn't allowed to use this cluster member")
        return allowed(method, path, *more, **options)

    incus.tables.incus = restricted
    return cluster(incus, Nobody(name="node3"))[1]


async def test_instances_go_where_their_project_may(incus):
    await membership.remove_member(NODE3, Nobody(name="node3"), kept_from(incus, "node1"))
    assert incus.tables.on("node2") == ["idle", "web"]


async def test_an_instance_that_may_go_nowhere_is_not_removed_with_its_member(incus):
    with pytest.raises(HostError, match="may not use node2, node1"):
        await membership.remove_member(NODE3, Nobody(name="node3"), kept_from(incus, "node1", "node2"))
    assert "node3" in incus.members
