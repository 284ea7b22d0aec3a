"""`repository repair` puts back `config` and the key files, and gets rid of a pack that the disk cannot read."""

import asyncio
import os
import re
import shutil
from pathlib import Path

import pytest

from meshctl.backup.repository import spare
from meshctl.backup.repository.access import Access
from meshctl.backup.repository.workers import Worker
from meshctl.errors import MeshctlError
from meshctl.secrets import encrypt_secret
from tests.fakes.repository import PASSWORD, Repository, is_old_restic, new_key, overwrite, run_restic
from tests.fakes.repository_cluster import BackupCluster, BackupHost, rest_server

pytestmark = pytest.mark.needs("restic", "rclone")

NOBODY, PUBLIC = 65534, "meshctl"


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """Return a repository of an earlier release after its next backup, and the config-key store of the cluster."""
    repository = Repository.create(tmp_path_factory.mktemp("original"))
    repository.backup("20260101T020000Z").container("web", os.urandom(90000)).record()
    repository.add_empty_spare_store()
    with rest_server(repository.home) as location, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
        cluster = BackupCluster(location, repository.seal)
        assert cluster.back_up().ok
        assert cluster.back_up().ok
    assert len(list(repository.directory.glob("meshctl-spare/snapshots/*"))) == 1
    return repository, cluster.host.store


@pytest.fixture
def repository(original, tmp_path):
    return original[0].copy(tmp_path)


def harm(repository, pattern, how):
    (file,) = repository.directory.glob(pattern)
    if how == "deleted":
        file.unlink()
    else:
        overwrite(file, file.stat().st_size - 40)


def files_of(repository):
    return {file: file.read_bytes() for file in repository.directory.rglob("*") if file.is_file()}


@pytest.mark.parametrize("how", ["deleted", "damaged"])
@pytest.mark.parametrize("pattern", ["config", "keys/*", "meshctl-key/config", "meshctl-key/keys/*"])
def test_a_lost_file_is_put_back(repository, meshctl, verify, pattern, how):
    harm(repository, pattern, how)
    repaired = meshctl("repository repair", repository)
    assert (repaired.code, "are intact" in repaired.text) == (0, True), repaired.text
    shutil.rmtree(repository.directory / "meshctl-spare")
    assert verify(repository).code == 0


def test_a_restore_needs_no_repair_of_the_first_store(repository, meshctl):
    shutil.rmtree(repository.directory / "meshctl-key")
    assert "web 1 2026-01-01" in meshctl("repository list", repository).text


@pytest.mark.needs("root")
def test_the_files_that_root_puts_back_belong_to_the_server(repository, meshctl):
    for name in ("keys", "meshctl-key"):
        shutil.rmtree(repository.directory / name)
    harm(repository, "config", "deleted")
    for path in (repository.directory, *repository.directory.rglob("*")):
        os.chown(path, NOBODY, NOBODY)
    assert meshctl("repository repair", repository).code == 0
    assert {path.stat().st_uid for path in repository.directory.rglob("*")} == {NOBODY}


def test_the_cluster_has_a_copy_too(original, repository, verify):
    for name in ("keys", "meshctl-key", "meshctl-spare"):
        shutil.rmtree(repository.directory / name)
    access = Access(str(repository.directory))
    (kept,) = (text for key, text in original[1].items() if key.startswith(spare.KEYS))

    async def unlock():
        async with Worker(None, access).running() as worker:
            await spare.unlock_for_repair(
                worker, BackupHost(store={spare.KEYS + access.key: kept}), repository.seal, print
            )

    asyncio.run(unlock())
    assert verify(repository).code == 0


def test_a_forged_copy_does_not_get_the_password_encrypted_for_its_author(repository, meshctl, tmp_path):
    forged = spare.Spare("guessed", new_key(tmp_path / "other").recipients, {})
    sealed = encrypt_secret(forged.encode(), repository.recipients)
    store = repository.directory / "meshctl-spare"
    run_restic(store, "backup", "--stdin", "--stdin-filename=password.age", password=PUBLIC, input=sealed)
    shutil.rmtree(repository.directory / "meshctl-key")
    assert meshctl("repository repair", repository).code == 0
    written = run_restic(repository.directory / "meshctl-key", "dump", "latest", "password.age", password=PUBLIC)
    assert repository.seal.decrypt(written, "the password").decode() == PASSWORD


def test_the_files_of_another_repository_are_not_replaced(repository, meshctl, tmp_path):
    run_restic(other := tmp_path / "other", "init")
    run_restic(other, "backup", "--stdin", input=b"data")
    shutil.rmtree(other / "keys")
    shutil.move(repository.directory / "meshctl-spare", other)
    shutil.rmtree(repository.directory)
    other.rename(repository.directory)
    before = files_of(repository)
    assert "No spare copy" in meshctl("repository repair", repository).text
    assert files_of(repository) == before


def test_for_a_server_the_files_are_handed_to_the_owner(repository, meshctl, verify, tmp_path):
    with rest_server(repository.home) as location:
        cluster = BackupCluster(location, repository.seal)
        assert cluster.back_up(changes_password=True).ok
        harm(repository, "keys/*", "deleted")
        with pytest.raises(MeshctlError) as failure:
            cluster.back_up()
        assert "repository repair" in failure.value.advice
        outcome = meshctl("repository repair", f"restic:{location}")
        handed = Path(re.findall(r"copy those in (\S+)", outcome.text)[0])
        for name in ("config", "keys"):
            (repository.directory / name).rename(tmp_path / name)
            shutil.move(handed / name, repository.directory)
        handed.rmdir()
        assert (outcome.code, cluster.back_up().ok, verify(repository).code) == (4, True, 0)


def test_a_damaged_spare_store_fails_a_backup_that_still_saves_the_guests(repository, meshctl):
    harm(repository, "meshctl-spare/config", "damaged")
    with rest_server(repository.home) as location:
        cluster = BackupCluster(location, repository.seal)
        assert [one.step.role for one in cluster.back_up().results if not one.state.good] == ["spare"]
        assert meshctl("repository repair", repository).code == 0
        assert cluster.back_up().ok


def test_a_pack_that_the_disk_cannot_read_is_set_aside(repository, meshctl, verify):
    pack = repository.largest_pack()
    overwrite(pack, 100)
    assert verify(repository).code == 4
    pack.unlink()
    pack.symlink_to("/proc/self/mem")  # Reading its first bytes fails with EIO, like a bad sector.
    repaired = meshctl("repository repair", repository)
    assert (repaired.code, "lack it: web (2026-01-01" in repaired.text) == (0, True), repaired.text
    assert [one.name.partition("-")[0] for one in pack.parent.glob(f"{pack.name}*")] == [f"{pack.name}.damaged"]
    assert meshctl("repository repair", repository, "--forget", "--yes").code == 0
    assert verify(repository).code == 0


def test_a_pack_that_a_server_may_not_read_is_named(repository, meshctl, tmp_path):
    if is_old_restic() or os.geteuid():
        pytest.skip("this needs restic 0.17, and root to start a server without its privileges")
    (pack := repository.largest_pack()).chmod(0)
    with rest_server(repository.home, prefix=["setpriv", "--bounding-set=-all"]) as location:
        outcome = meshctl("repository repair", f"restic:{location}")
        assert (outcome.code, f"data/{pack.parent.name}/{pack.name}" in outcome.text) == (4, True), outcome.text
        pack.rename(tmp_path / "moved")
        assert meshctl("repository repair", f"restic:{location}").code == 0
