"""Which settings of an archive reach existing objects, and which images are from one moment."""

from dataclasses import replace

import pytest

from meshctl.backup.archives.streams import Stream
from meshctl.backup.incus import merging
from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.dependencies import with_dependencies
from meshctl.backup.incus.exports import importer
from meshctl.backup.incus.restoring import Work, restore
from meshctl.backup.incus.snapshot_groups import group_items
from meshctl.contract.backup import Saved
from meshctl.host.fake import FakeHost
from meshctl.topology.incus_section import Incus
from tests.clusters import cluster_of
from tests.roles import golden

TOPOLOGY = replace(
    golden.topology("triangle"),
    incus=Incus(
        networks={"open": {}, "fixed": {"address": "10.2.0.1/24"}},
        profiles={"default": {"config": {"limits.cpu": "2"}}},
    ),
)


def network(name, config, used_by=()):
    return Item("network", "default", "networks", name, {"type": "ovn", "config": config, "used_by": used_by})


def profile(config):
    return Item("profile", "default", "profiles", "default", {"config": config, "devices": {}, "used_by": []})


def instance(name, *volumes, status="Running"):
    devices = {one: {"pool": "remote", "source": one} for one in volumes}
    return Item("instance", "default", "instances", name, {"expanded_devices": devices, "status": status})


def volume(name):
    return Item("volume", "default", "storage-pools/remote/volumes/custom", name, {})


def config_after(saved, there, *started):
    return (merging.merge_settings(TOPOLOGY, saved, there, started) or there).body["config"]


def test_a_new_network_gets_its_acl_and_only_a_subnet_that_incus_chose():
    archived = {"security.acls": "web", "ipv4.address": "10.1.0.1/24", "volatile.network.ipv4.address": "old"}
    present = {"ipv4.address": "10.2.0.1/24", "volatile.network.ipv4.address": "new"}
    assert config_after(network("fixed", archived), network("fixed", present)) == present | {"security.acls": "web"}
    assert config_after(network("open", archived), network("open", present))["ipv4.address"] == "10.1.0.1/24"


def test_a_network_that_an_instance_has_run_on_stays_and_its_difference_is_known():
    saved, there = network("open", {"security.acls": "web"}), network("open", {}, ["/1.0/instances/a"])
    assert config_after(saved, there, instance("a")) == {}
    assert merging.differences(saved, there) == ["security.acls"]
    assert config_after(saved, there, instance("other")) == {"security.acls": "web"}


def test_values_of_a_profile_are_replaced_only_in_a_new_cluster_and_never_those_of_the_topology():
    saved, there = (
        profile({"limits.cpu": "1", "limits.memory": "4GiB"}),
        profile({"limits.cpu": "2", "limits.memory": "1GiB"}),
    )
    assert config_after(saved, there) == {"limits.cpu": "2", "limits.memory": "4GiB"}
    assert merging.merge_settings(TOPOLOGY, saved, there, [instance("other")]) is None


def test_instances_that_share_a_volume_are_frozen_together_and_one_without_volumes_is_not():
    items = [volume("x"), volume("y"), instance("a", "x"), instance("b", "x", "y"), instance("c")]
    found = group_items([*items, instance("off", "y", status="Stopped")])
    assert [(sorted(one.name for one in each.items), sorted(one.name for one in each.frozen)) for each in found] == [
        (["a", "b", "off", "x", "y"], ["a", "b"]),
        (["c"], []),
    ]


def test_a_selected_instance_brings_the_missing_objects_that_it_needs():
    devices = {"data": {"pool": "remote", "source": "data/www"}, "eth0": {"network": "inner"}}
    web = Item("instance", "shop", "instances", "web", {"profiles": ["small"], "expanded_devices": devices})
    needed = [
        Item("project", "default", "projects", "shop", {}),
        Item("ACL", "default", "network-acls", "closed", {}),
        network("inner", {"security.acls": "closed, kept"}),
        replace(volume("data"), project="shop"),
        Item("profile", "shop", "profiles", "small", {}),
    ]
    kept, others = Item("ACL", "default", "network-acls", "kept", {}), [volume("data"), instance("db", "data")]
    archived = [kept, *needed, *others, web]
    assert with_dependencies([web], archived, {*needed, *others, web}) == [*needed, web]
    assert with_dependencies([web], archived, {*needed, *others}) == [web], "an existing instance needs nothing"


def test_routes_that_were_added_for_tenants_are_no_difference():
    saved, new = (network("UPLINK", {"ipv4.routes": routes}) for routes in ("198.51.100.0/24", "0.0.0.0/32"))
    assert merging.differences(saved, new) == ["ipv4.routes"]
    assert merging.differences(saved, merging.merge_settings(TOPOLOGY, saved, new, ())) == []


@pytest.mark.parametrize(
    ("error", "reported"), [("Failed syncing image between servers: i/o timeout", []), ("No space", ["No space"])]
)
async def test_a_busy_member_does_not_fail_the_restore_of_an_image(error, reported):
    async def chunks():
        yield b"image"

    host, refusals = FakeHost("node1"), {}
    host.on("*incus image import*", status=1, stderr=f"Error: {error}")
    load = importer(cluster_of(TOPOLOGY, [host]), Item("image", "default", "images", "ab12", {}), refusals)
    await load(Stream("images", b"", chunks()))
    assert list(refusals.values()) == reported


async def test_a_restore_gives_the_start_commands_that_no_bootstrap_runs():
    body = {"config": {}, "created_at": "", "location": "node1"}
    states = {"listed": "Running", "manual": "Running", "off": "Stopped"}
    items = [Item("instance", "default", "instances", name, body | {"status": one}) for name, one in states.items()]
    topology, notes = replace(TOPOLOGY, incus=Incus(instances={"listed": {}})), []
    cluster = cluster_of(topology, [FakeHost("node1").on("*")], note=notes.append)
    await restore([Saved({}, None)], Work({one: [] for one in items}, [], ()), cluster)
    assert notes[-1].split("`")[1] == "incus start manual --project default"
