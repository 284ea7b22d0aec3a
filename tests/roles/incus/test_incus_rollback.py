"""A rollback sets an instance aside only if the archive can replace it, and can be repeated after an interruption."""

import json
from dataclasses import asdict, replace
from unittest.mock import AsyncMock, Mock

import pytest

from meshctl.backup.incus import catalog, layers, restore_plan, rollback
from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.restoring import UNFINISHED
from meshctl.backup.repository.stored import Stored
from meshctl.contract.backup import Saved
from meshctl.errors import HostsError, RefusedError, UsageError
from tests.clusters import cluster_of
from tests.fakes.patient_host import PatientHost
from tests.roles import golden

DEVICES = {
    "root": {"type": "disk", "path": "/", "pool": "remote"},
    "data": {"type": "disk", "path": "/srv", "pool": "remote", "source": "data"},
    "shared": {"type": "disk", "path": "/mnt", "pool": "remote", "source": "shared"},
    "gpu": {"type": "infiniband", "hwaddr": "a0:00:0f:c0:fe:80:00:00"},
    "eth0": {"type": "nic", "network": "svc", "ipv4.address": "10.20.1.200"},
}


def instance(name, status="Running", config=()):
    body = {"type": "container", "status": status, "location": "node1", "ephemeral": False, "config": dict(config)}
    return Item("instance", "default", "instances", name, body | {"devices": DEVICES, "expanded_devices": DEVICES})


def volume(name, *users):
    body = {"content_type": "filesystem", "used_by": [f"/1.0/instances/{one}" for one in users], "config": {}}
    return Item("volume", "default", "storage-pools/remote/volumes/custom", name, body)


ORIGINAL = [volume("data", "web"), volume("shared", "web", "db"), instance("web")]
DATA, SHARED, WEB = ORIGINAL


def changed(item, **body):
    return replace(item, body=item.body | body)


def local(item):
    return replace(changed(item, location="node1"), member="node1")


def archive(archived=ORIGINAL, without_data=(), excluded=()):
    with_data = [one for one in archived if one not in without_data]
    images = [layers.Image("remote", one.images[0], one.name, 1, "") for one in with_data]
    files = {f"{one.folder}/{layers.INDEX}": json.dumps(asdict(one)).encode() for one in images}
    return Saved({catalog.FILE: catalog.encode(archived), catalog.EXCLUDED: catalog.encode(excluded), **files}, None)


@pytest.fixture
def host():
    return PatientHost("node1").on("incus *", '{"Results": []}')


@pytest.fixture
def set_aside(monkeypatch, host):
    """Return a function that returns the commands of a rollback, and the advised deletion of the earlier state."""

    async def run(existing, saved=None, only="web", driver="ceph"):
        async def read_cluster(_cluster):
            return {one: one for one in existing}, {"remote": {}}, {"remote": driver}

        monkeypatch.setattr(restore_plan, "read_cluster", read_cluster)
        notes = []
        cluster = cluster_of(golden.topology("triangle"), [host], note=notes.append)
        await (await rollback.plan_rollback(cluster, [saved or archive()], [only])).restore(cluster)
        deletions = [note.split("`")[1] for note in notes]
        return [command for command in host.ran if "/internal/sql" not in command], "".join(deletions)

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
    assert not any(command.startswith("incus stop") for command in commands)
    assert commands[-1] == "incus config device set web-old eth0 ipv4.address="
    assert deletion == "incus delete web-old && incus storage volume delete remote data-old"


@pytest.mark.parametrize("existing", [ORIGINAL, ORIGINAL[1:]], ids=["replaced", "missing"])
async def test_nothing_is_set_aside_for_an_archive_without_the_data(set_aside, existing):
    with pytest.raises(RefusedError, match="the archive has no data for: volume data"):
        await set_aside(existing, archive(without_data=[DATA]))


async def test_the_state_before_an_earlier_rollback_is_not_replaced(set_aside):
    with pytest.raises(RefusedError, match="perhaps from an earlier rollback: instance web-old"):
        await set_aside([*ORIGINAL, instance("web-old", "Stopped")])


async def test_a_shared_volume_needs_no_data_because_it_stays(set_aside):
    _, deletion = await set_aside(ORIGINAL, archive(without_data=[SHARED]))
    assert "shared" not in deletion


@pytest.mark.parametrize(
    "options",
    [
        {"driver": "cephfs"},
        {"saved": archive([changed(DATA, content_type="iso"), SHARED, WEB])},
        {"saved": archive(excluded=[DATA])},
    ],
    ids=["cephfs", "iso", "excluded"],
)
async def test_a_volume_that_the_backup_cannot_replace_stays(set_aside, options):
    assert (await set_aside(ORIGINAL, **options))[1] == "incus delete web-old"


async def test_a_volume_alone_is_not_rolled_back(set_aside):
    with pytest.raises(UsageError, match="needs an instance"):
        await set_aside(ORIGINAL, only="data")


@pytest.mark.parametrize(
    "present",
    [[], [instance("web-old", "Stopped")], [instance("web", "Stopped", {UNFINISHED: "true"})]],
    ids=["deleted", "the owner's own web-old", "half restored"],
)
async def test_nothing_gives_way_if_the_instance_has_no_state_to_keep(set_aside, present):
    assert await set_aside([volume("data"), *present]) == ([], "")


@pytest.mark.parametrize(
    ("body", "why"), [({"ephemeral": True}, "it is ephemeral"), ({"status": "Error"}, "its host does not respond")]
)
async def test_an_instance_that_cannot_be_kept_is_refused(set_aside, body, why):
    with pytest.raises(RefusedError, match=why):
        await set_aside([DATA, SHARED, changed(WEB, **body)])


async def test_an_instance_that_does_not_shut_down_is_killed(set_aside, host):
    host.on("incus stop web --timeout=*", status=1)
    assert (await set_aside(ORIGINAL))[0][1] == "incus stop web --force"


@pytest.mark.parametrize("earlier", [[volume("data-old", "web-old")], []])
async def test_a_restored_volume_is_not_set_aside_by_a_repeated_run(set_aside, earlier):
    kept = instance("web-old", "Stopped", {"user.meshctl.set-aside": "true"})
    commands, deletion = await set_aside([volume("data"), *earlier, SHARED, kept])
    assert commands == ["incus config device set web-old eth0 ipv4.address="]
    assert ("data-old" in deletion) == bool(earlier)


async def test_the_commands_name_the_project_and_the_member_of_a_local_volume(set_aside):
    data = replace(local(volume("data", "web?project=shop")), project="shop")
    items = [data, replace(WEB, project="shop")]
    _, deletion = await set_aside(items, archive(items), only="shop/web")
    assert deletion.split(" && ") == [
        "incus delete web-old --project shop",
        "incus storage volume delete remote data-old --project shop --target node1",
    ]


async def test_only_the_name_of_an_instance_can_be_too_long(set_aside):
    longest, too_long = "w" * 59, "w" * 60
    device = {"data": DEVICES["data"] | {"source": too_long}, "root": DEVICES["root"]}
    items = [volume(too_long, longest), changed(instance(longest), devices=device, expanded_devices=device)]
    assert f"remote {too_long}-old" in (await set_aside(items, archive(items), only=longest))[1]
    with pytest.raises(RefusedError, match="is too long for -old"):
        await set_aside([instance(too_long)], archive([instance(too_long)]), only=too_long)


def in_repository(saved):
    return Mock(Stored, files=saved.files, pipe=AsyncMock())


async def test_an_instance_keeps_running_if_its_backup_cannot_be_read(set_aside, host, monkeypatch):
    monkeypatch.setattr(rollback, "write_drafts", AsyncMock(return_value={WEB: "a pack is damaged"}))
    with pytest.raises(HostsError, match="instance web is unchanged: a pack is damaged"):
        await set_aside(ORIGINAL, in_repository(archive()))
    assert host.ran == []


async def test_an_export_is_read_once_before_its_instance_stops(set_aside, monkeypatch):
    data = local(DATA)
    saved = in_repository(archive([data, WEB], without_data=[data]))
    monkeypatch.setattr(restore_plan.streams, "directories", lambda _saved: [data.export])
    monkeypatch.setattr(rollback, "write_drafts", AsyncMock(return_value={}))
    await set_aside([data, WEB], saved)
    assert [call.args[2] for call in saved.pipe.await_args_list] == [data.export]
