"""The checks of an archive that precede the twin."""

import gzip

import pytest

from meshctl.agent.instances.capacity import GIB, MIB
from meshctl.backup.archives.archive import Archive, Contents
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.incus import catalog
from meshctl.contract.backup import piece
from meshctl.errors import UsageError
from meshctl.operations.rehearsal.backup_contents import (
    BackupSource,
    DoesNotFitError,
    Resources,
    check_fit,
    select_contents,
)
from tests.fakes.repository import new_key
from tests.roles import golden

FREE = Resources(8 * GIB, 20 * GIB)


def instance(name, **body):
    return catalog.Item("instance", "default", "instances", name, {"type": "container", **body})


@pytest.fixture
async def select(tmp_path):
    path, envelope = tmp_path / "a.tar.age", Envelope(new_key(tmp_path / "key"))
    devices, body = {"data": {"pool": "local", "source": "data"}}, {"content_type": "filesystem", "location": "node1"}
    saved = [
        catalog.Item("volume", "default", "storage-pools/local/volumes/custom", "data", body, "node1"),
        instance("web", expanded_devices=devices, expanded_config={"limits.memory": "2GiB"}),
        instance("other"),
    ]
    items = [catalog.Item("profile", "default", "profiles", "small", {}), *saved, instance("skipped")]
    data = gzip.compress(bytes(20 * MIB), 1)
    async with Archive(path, envelope) as archive:
        await archive.add(piece(catalog.FILE, catalog.encode(items)))
        for item in saved:
            for name, content in {"0.part.gz": data[:99], "1.part.gz": data[99:], "stream.json": b"{}"}.items():
                await archive.add(piece(f"{item.export}/{name}", content))
        await archive.finish(Contents("triangle", "", "", tuple(archive.members)))
    return lambda *only: select_contents(BackupSource(path, envelope, only), "triangle", FREE)


async def test_a_selected_instance_brings_its_volumes_and_the_profiles(select):
    selection = await select("default/web")
    assert selection.instances == ["web"]
    assert selection.arguments[1:-2] == ["--only=small", "--only=data", "--only=web"]
    assert selection.needs == Resources(2 * GIB, 40 * MIB)


async def test_an_instance_without_data_fails(select):
    with pytest.raises(DamagedError, match=r"lacks the data of: instance skipped$"):
        await select()


async def test_an_unknown_name_is_a_usage_error(select):
    with pytest.raises(UsageError, match="no instance wbe"):
        await select("wbe")


@pytest.mark.parametrize(
    ("needs", "message"),
    [(Resources(4 * GIB, GIB), "8.5 GiB of memory"), (Resources(GIB, 4 * GIB), "21 GiB of space")],
)
def test_instances_that_do_not_fit_are_refused(needs, message):
    check_fit(golden.topology("triangle"), Resources(GIB, GIB), FREE)
    with pytest.raises(DoesNotFitError, match=message) as error:
        check_fit(golden.topology("triangle"), needs, FREE)
    assert "--only" in error.value.advice
