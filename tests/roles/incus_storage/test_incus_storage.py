import functools
import json
from collections.abc import Callable
from pathlib import Path

import pytest

from meshctl.errors import CommandError, RefusedError
from meshctl.roles.incus_storage.role import IncusStorageRole
from meshctl.services import incus as incusapi
from meshctl.services.incus import creation
from meshctl.services.incus.storagepools import locks
from meshctl.topology import Topology
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, KilledError, World
from tests.roles.incus.running_cluster import apply_role, incus, resource, triangle, verify_role

__all__ = ["incus", "triangle"]  # the fixtures

POOLS = (Path(__file__).parent / "data" / "pools.json").read_text()


@pytest.fixture
def hosts(triangle: Topology, incus: World) -> dict[str, IncusHost]:
    hosts = incusworld.hosts(triangle, incus)
    hosts["node1"].on("rbd --id incus ls --format json incus", "[]")
    return hosts


def left(status: str, *locations: str) -> dict[str, object]:
    """The pool as an interrupted attempt left it; Incus writes the settings down when all members are announced."""
    config = {"ceph.user.name": "incus"} if status == "Errored" else {}
    return resource("remote", locations, driver="ceph", status=status, config=config)


apply = functools.partial(apply_role, IncusStorageRole)
verify = functools.partial(verify_role, IncusStorageRole)


def test_pools_of_a_lab_cluster() -> None:
    pools = incusapi.pools(json.loads(POOLS))
    everywhere = ["node1", "node2", "node3"]
    assert pools["local"].kind == "dir"
    assert pools["remote"].kind == "ceph"
    assert pools["remote"].created_on(everywhere)
    assert not pools["remote"].created_on([*everywhere, "node4"])
    assert pools["remote"].config["ceph.osd.pool_name"] == "incus"


async def test_the_pool_is_created_once_on_each_member_and_then_for_all(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await apply(triangle, hosts)
    made = [line for line in hosts["node1"].ran if "storage-pools" in line]
    assert [line.rsplit("/", 1)[1] for line in made] == [
        "storage-pools?target=node1",
        "storage-pools?target=node2",
        "storage-pools?target=node3",
        "storage-pools",
    ]
    assert '"source": "incus"' in made[0]
    assert '"ceph.user.name": "incus"' in made[3]
    assert incus.devices == {"root": {"type": "disk", "path": "/", "pool": "remote"}}
    assert await verify(triangle, hosts) == []
    assert await apply(triangle, hosts) == []


@pytest.mark.parametrize("number", [1, 2, 3, 4])
async def test_killed_before_a_request(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, number: int
) -> None:
    kind = "incus profile" if number == 4 else "incus query --wait -X POST"
    incus.killed_before = kind
    if number > 1:
        incus.pools["remote"] = left("Pending", *["node1", "node2", "node3"][: number - 1])
    with pytest.raises(KilledError):
        await apply(triangle, hosts)
    incus.killed_before = ""
    await apply(triangle, hosts)
    assert incus.pools["remote"]["status"] == "Created"
    assert await verify(triangle, hosts) == []


async def test_an_errored_pool_is_made_again_without_settings(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    """Incus: "Already partially created. Please do not specify any global config when re-running create"."""
    incus.pools["remote"] = left("Errored", "node1", "node2", "node3")
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []


@pytest.mark.parametrize(
    "error",
    [
        "Failed to run: rbd --id incus --cluster ceph --pool incus info x: signal: killed",
        "Failed to run: rbd --id incus --cluster ceph --pool incus info x: context deadline exceeded",
        "Failed to begin transaction: no available cowsql leader server found",
    ],
)
async def test_a_pool_is_finished_after_a_timeout_of_ceph_or_an_election_in_incus(triangle, hosts, incus, error):
    incus.failing["remote"] = error
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_other_failures_are_not_repeated(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    incus.failing["remote"] = "Placeholder volume does not exist"
    with pytest.raises(CommandError, match="Placeholder"):
        await apply(triangle, hosts)


async def test_the_mark_of_an_interrupted_attempt_is_removed(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    """Incus would take the OSD pool for another Incus' one."""
    hosts["node1"].on("rbd --id incus ls --format json incus", '["incus_incus"]').on(
        "rbd --id incus --no-progress rm incus/incus_incus"
    )
    await apply(triangle, hosts)
    assert "rbd --id incus --no-progress rm incus/incus_incus" in hosts["node1"].ran


async def test_the_mark_of_a_member_that_made_its_part_stays(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    """It is not made there again, and the others want to see the mark: "Placeholder volume does not exist"."""
    incus.pools["remote"] = left("Errored", "node1", "node2", "node3")
    incus.half_made_on = {"node2", "node3"}
    for host in hosts.values():
        host.on("test -d /var/lib/incus/storage-pools/remote").on("find /var/lib/incus/storage-pools/remote *")
    await apply(triangle, hosts)
    assert [line.split()[0] for line in hosts["node1"].ran] == ["incus", "incus"]  # the pool, the root disk
    assert [line.split()[0] for line in hosts["node2"].ran] == ["find"]
    assert await verify(triangle, hosts) == []


async def test_an_osd_pool_with_images_is_refused(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    hosts["node1"].on("rbd --id incus ls --format json incus", '["incus_incus","container_web"]')
    with pytest.raises(RefusedError, match="container_web"):
        await apply(triangle, hosts)
    assert incusworld.changes(hosts) == []


async def test_folders_of_an_interrupted_attempt_are_removed(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    """Incus: "Storage pool directory already exists"."""
    hosts["node2"].on("test -d /var/lib/incus/storage-pools/remote").on("find /var/lib/incus/storage-pools/remote *")
    await apply(triangle, hosts)
    assert hosts["node2"].ran == ["find /var/lib/incus/storage-pools/remote -depth -type d -empty -delete"]


async def test_a_users_pool_of_that_name_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.pools["remote"] = resource("remote", ["node1"], driver="zfs")
    with pytest.raises(RefusedError, match="type zfs"):
        await apply(triangle, hosts)


async def test_a_users_root_disk_is_kept_and_told(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.devices["root"] = {"type": "disk", "path": "/", "pool": "local"}
    notes: list[str] = []
    await apply(triangle, hosts, notes)
    assert incus.devices["root"]["pool"] == "local"
    assert notes == ["the default profile of Incus keeps its existing root disk (pool=local)"]
    assert await verify(triangle, hosts) == []


async def test_one_host_makes_its_pool_at_once(triangle: Topology) -> None:
    hosts = incusworld.hosts(triangle, incusworld.world(triangle).found("node1"))
    wanted = creation.Wanted("storage-pools", "p", "dir", {"a": "1"}, {"node1": {"source": "/x"}})
    await creation.create_resource(hosts["node1"], wanted, None)
    (line,) = hosts["node1"].ran
    assert '"config": {"a": "1", "source": "/x"}' in line


def missing(incus: World) -> None:
    del incus.pools["remote"]


def pending(incus: World) -> None:
    incus.pools["remote"]["status"] = "Pending"


def partial(incus: World) -> None:
    incus.pools["remote"]["locations"] = ["node1"]


def elsewhere(incus: World) -> None:
    incus.pools["remote"]["config"]["ceph.osd.pool_name"] = "other"


def rootless(incus: World) -> None:
    incus.devices.clear()


@pytest.mark.parametrize(
    ("fault", "what"),
    [
        (missing, "there is no storage pool remote"),
        (pending, "storage pool 'remote' is not created on all members"),
        (partial, "storage pool 'remote' is not created on all members"),
        (elsewhere, "storage pool 'remote' has a different driver or source than the topology configures"),
        (rootless, "the default profile has no root disk"),
    ],
)
async def test_the_gate_names_the_fault(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, fault: Callable[[World], None], what: str
) -> None:
    await apply(triangle, hosts)
    fault(incus)
    assert await verify(triangle, hosts) == [what]


async def test_a_pool_of_old_gets_locks_first_on_its_images_then_for_new_ones(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    """The pool's key comes last: a run that was killed before finds the images that still lack it."""
    await apply(triangle, hosts)
    incus.pools["remote"]["config"].pop(locks.KEY)
    lead, before, notes = hosts["node1"], len(hosts["node1"].ran), list[str]()
    lead.on("sh -c *info --format json*", "container_web\nimage_1\n")
    lead.on("rbd --id incus feature enable *").on("incus storage set *")
    await apply(triangle, hosts, notes)
    assert lead.ran[before:] == [
        "rbd --id incus feature enable incus/container_web exclusive-lock",
        "rbd --id incus feature enable incus/image_1 exclusive-lock",
        "incus storage set remote ceph.rbd.features=layering,exclusive-lock",
    ]
    assert notes[0].startswith("2 of the images on Ceph had no exclusive lock")


def test_an_owners_features_stay() -> None:
    assert locks.features({locks.KEY: "layering,object-map"}) == "layering,object-map,exclusive-lock"
    assert locks.features({locks.KEY: "exclusive-lock, layering"}) == "exclusive-lock,layering"


@pytest.mark.parametrize("listed", [True, False])
async def test_a_member_that_could_not_start_the_pool_is_named(triangle, hosts, incus, listed) -> None:
    """Also where Incus can't list its warnings; and what is the owner's is none of the gate's business."""
    await apply(triangle, hosts)
    incus.unavailable = {("remote", "node2"), ("theirs", "node3")}
    incus.lists_warnings = listed
    (problem,) = await IncusStorageRole(triangle).verify(incusworld.cluster(triangle, hosts, []))
    assert (problem.host, problem.what, problem.final) == (
        "node2",
        "storage pool remote is unavailable on this member",
        False,
    )
