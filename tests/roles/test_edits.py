"""Layers take back deleted settings, and refuse an edit only while the hosts have the earlier value."""

import json
from pathlib import Path

import pytest

from meshctl.contract.edits import Edits
from meshctl.engine.abilities import offered
from meshctl.roles.incus_network import deleted
from meshctl.roles.incus_projects.deleted import without_earlier
from meshctl.topology import loads
from tests.clusters import cluster_of

TEXT = (Path(__file__).parents[2] / "topologies/triangle.yaml").read_text()
WEB = "incus: {networks: {web: {address: 10.20.1.1/24, %s}}}"
SHOP = "incus: {projects: {shop: {pools: [remote], %s}}}"
ROOT = {"root": {"type": "disk", "path": "/", "pool": "remote", "size": "10GiB"}}


def edited(before, after, answers=None, text=TEXT):
    old, new = (loads(text + one, Path("my.yaml")) for one in (before, after))
    cluster = cluster_of(new, earlier=(old,))
    cluster.leader.on("incus query --wait *").on("incus query /*", status=1, stderr="Not Found")
    for path, answer in (answers or {}).items():
        cluster.leader.on(f"incus query /1.0{path}", json.dumps(answer))
    return cluster


async def refused(role, cluster):
    return [one.message async for one in offered(role, Edits).refusals(cluster)]


async def test_a_deleted_setting_is_unset_but_the_owners_and_the_subnet_stay():
    config = {"ipv4.address": "10.20.1.1/24", "user.a": "1", "user.b": "mine"}
    network = {"name": "web", "type": "ovn", "managed": True, "status": "Created", "locations": [], "used_by": []}
    before, after = WEB % "config: {user.a: 1, user.b: 1}", "incus: {networks: {web: {}}}"
    cluster = edited(before, after, {"/networks/web": network | {"config": config}})
    await deleted.unset_settings(cluster.leader, cluster)
    (request,) = cluster.leader.ran
    assert [key for key in config if key in request] == ["ipv4.address", "user.b"]


@pytest.mark.parametrize(("memory", "left"), [("1GiB", {}), ("3GiB", {"limits.memory": "3GiB"})])
def test_an_edited_default_replaces_only_the_earlier_default(memory, left):
    cluster = edited(SHOP % "", SHOP % "instance: {memory: 2GiB, disk: 20GiB}")
    profile = without_earlier(cluster, "shop", {"config": {"limits.memory": memory}, "devices": ROOT})
    assert (profile["config"], profile["devices"]["root"]["size"]) == (left, "20GiB")


@pytest.mark.parametrize(("present", "count"), [("overlay", 1), ("lan", 0)])
async def test_a_name_that_the_cluster_has_is_never_refused(present, count):
    cluster = edited("", "incus: {network: lan}", {f"/networks/{present}": {"name": present}})
    assert len(await refused("incus", cluster)) == count


@pytest.mark.parametrize("used", [[], ["/1.0/instances/a"]])
@pytest.mark.parametrize("edit", ["images: shared", "uplinks: [UPLINK]", "instance: {disk: 5GiB}"])
async def test_what_needs_an_empty_project_is_refused_in_a_used_one(edit, used):
    answers = {
        "/*": [],
        "": {"config": {}, "environment": {"server_version": "7.0.2"}, "api_extensions": []},
        "/projects*": [{"name": "shop", "config": {"features.images": "true"}, "used_by": ["profile", *used]}],
        "/profiles*": [{"name": "default", "project": "shop", "devices": ROOT, "used_by": used}],
    }
    assert len(await refused("incus_projects", edited(SHOP % "", SHOP % edit, answers))) == len(used)


async def test_another_size_of_a_local_pool_is_refused():
    pool = "incus: {storage: {fast: {driver: btrfs, config: {size: %s}}}}"
    cluster = edited(pool % "9GiB", pool % "5GiB", {"/storage-pools/fast?target=node2": {"config": {"size": "9GiB"}}})
    assert await refused("incus_pools", cluster) == [
        "size of the storage pool fast is 9GiB, and meshctl cannot change it"
    ]


async def test_another_mode_is_refused_where_the_bond_exists():
    cable = '{cable: "node1:bond0 <-> node2:bond0", bond: {strands: [eth1 <-> eth2, eth5 <-> eth5], mode: %s}}'
    texts = (TEXT.replace("node1:eth1 <-> node2:eth2", cable % mode) for mode in ("802.3ad", "active-backup"))
    cluster = edited(*texts, text="")
    cluster.hosts["node1"].on("cat /sys/class/net/bond0/bonding/mode", "802.3ad 4\n")
    (message,) = await refused("links", cluster)
    assert message.startswith("bond0 has mode set to 802.3ad")
