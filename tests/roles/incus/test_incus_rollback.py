"""A rollback sets an instance aside only if the archive can replace it, and can be repeated after an interruption."""

import json
from dataclasses import asdict

import pytest

from meshctl.backup.incus import catalog, layers, restore_plan, rollback
from meshctl.backup.incus.catalog import Item
from meshctl.contract.backup import Saved
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from tests.clusters import cluster_of
from tests.roles import golden

DEVICES = {
    "root": {"type": "disk", "path": "/", "pool": "remote"},
    "data": {"type": "disk", "path": "/srv", "pool": "remote", "source": "data"},
    "shared": {"type": "disk", "path": "/mnt", "pool": "remote", "source": "shared"},
    "eth0": {"type": "nic", "network": "svc", "ipv4.address": "10.20.1.200"},
}


def instance(name, status="Running", config=()):
    body = {"type": "container", "status": status, "location": "node1", "ephemeral": False, "config": dict(config)}
    return Item("instance", "default", "instances", name, body | {"devices": DEVICES, "expanded_devices": DEVICES})


def volume(name, *users):
    body = {"content_type": "filesystem", "used_by": [f"/1.0/instances/{one}" for one in users], "config": {}}
    return Item("volume", "default", "storage-pools/remote/volumes/custom", name, body)


ORIGINAL = [volume("data", "web"), volume("shared", "web", "db"), instance("web")]


def archive(with_data):
    images = [layers.Image("remote", one.images[0], one.name, 1, "") for one in with_data]
    files = {f"{one.folder}/{layers.INDEX}": json.dumps(asdict(one)).encode() for one in images}
    return Saved({catalog.FILE: catalog.encode(ORIGINAL), **files}, None)


@pytest.fixture
def set_aside(monkeypatch):
    async def run(existing, with_data=ORIGINAL):
        async def read_cluster(_cluster):
            return {one: one for one in existing}, {"remote": {}}, {"remote": "ceph"}

        monkeypatch.setattr(restore_plan, "read_cluster", read_cluster)
        host, notes = FakeHost("node1").on("incus *", '{"Results": []}'), []
        cluster = cluster_of(golden.topology("triangle"), [host], note=notes.append)
        await (await rollback.plan_rollback(cluster, [archive(with_data)], ["web"])).restore(cluster)
        return [command for command in host.ran if "/internal/sql" not in command], notes[0].split("`")[1]

    return run


async def test_the_instance_and_its_own_volumes_are_renamed_and_free_their_address(set_aside):
    commands, deletion = await set_aside(ORIGINAL)
    assert commands == [
        "incus stop web --timeout=120",
        "incus storage volume rename remote data data-old",
        "incus config set web user.meshctl.set-aside=true",
        "incus rename web web-old",
        "incus config device set web-old eth0 ipv4.address=",
    ]
    assert deletion == "incus delete web-old && incus storage volume delete remote data-old"


@pytest.mark.parametrize(("name", "renames"), [("web", 1), ("web-old", 0)])
async def test_an_interrupted_run_continues(set_aside, name, renames):
    stopped = instance(name, "Stopped", {"user.meshctl.set-aside": "true"})
    commands, deletion = await set_aside([volume("data-old", name), volume("shared", name, "db"), stopped])
    assert [command for command in commands if " rename " in command] == ["incus rename web web-old"] * renames
    assert commands[-1] == "incus config device set web-old eth0 ipv4.address="
    assert deletion == "incus delete web-old && incus storage volume delete remote data-old"


async def test_nothing_is_set_aside_for_an_archive_without_the_data(set_aside):
    with pytest.raises(RefusedError, match="the archive has no data for: volume data"):
        await set_aside(ORIGINAL, with_data=ORIGINAL[1:])


async def test_the_state_before_an_earlier_rollback_is_not_replaced(set_aside):
    with pytest.raises(RefusedError, match="perhaps from an earlier rollback: instance web-old"):
        await set_aside([*ORIGINAL, instance("web-old", "Stopped")])
