"""The whole operation of `meshctl backup`, with a real restic and a real REST server."""

import asyncio
import json
import os
import re
import shutil
import subprocess

import pytest

from meshctl.backup.envelope import DamagedError
from meshctl.backup.repository import keys
from meshctl.backup.repository.workers import Worker
from meshctl.errors import HostError
from meshctl.topology.timers import Retention
from tests.fakes.repository import PASSWORD, is_old_restic, new_key, overwrite, run_restic
from tests.fakes.repository_cluster import BackupCluster, rest_server

pytestmark = pytest.mark.needs("restic", "rclone")


@pytest.fixture
def cluster(repository):
    repository.add_empty_spare_store()
    with rest_server(repository.home) as location:
        yield BackupCluster(location, repository.seal)


@pytest.fixture
def append_only_cluster(repository):
    if is_old_restic():
        pytest.skip("restic before 0.17 repeats a refused deletion for a minute")
    with rest_server(repository.home, "--append-only") as location:
        yield BackupCluster(location, repository.seal)


def problems(report):
    return [problem.what for result in report.results for problem in result.problems]


def edit_state(cluster, **values):
    (key,) = (key for key in cluster.host.store if key.startswith("meshctl/backups/"))
    cluster.host.store[key] = json.dumps(json.loads(cluster.host.store[key]) | values)


def test_a_vanished_repository_is_replaced_only_on_request(cluster, repository, meshctl):
    assert cluster.back_up().ok
    repository.directory.rename(repository.home / "moved")
    with pytest.raises(DamagedError, match="that this cluster wrote is gone") as gone:
        cluster.back_up()
    assert ("--new-repository" in gone.value.advice, repository.directory.exists()) == (True, False)
    assert cluster.back_up(may_start_anew=True).ok
    assert meshctl("repository list", repository).text.count("(whole cluster) 1 ") == 1


def test_a_repository_that_has_lost_all_backups_counts_as_gone(cluster, repository):
    assert cluster.back_up().ok
    edit_state(cluster, guests={"web": 1})
    shutil.rmtree(repository.directory / "snapshots")
    (repository.directory / "snapshots").mkdir()
    with pytest.raises(DamagedError, match="that this cluster wrote is gone"):
        cluster.back_up()
    edit_state(cluster, unfinished=True)  # This is the state after an interrupted first backup.
    assert cluster.back_up().ok


@pytest.mark.parametrize("kind", ["pack", "index"])
def test_no_backup_succeeds_until_known_damage_is_repaired(cluster, repository, meshctl, verify, kind):
    indexes = set(repository.directory.glob("index/*"))
    backup = repository.backup("20260101T020000Z").container("web", os.urandom(90000))
    (index,) = set(repository.directory.glob("index/*")) - indexes
    backup.filesystem("db", {"table": b"rows"}).record()
    assert cluster.back_up().ok
    if kind == "pack":
        overwrite(repository.largest_pack(), 100)
    else:
        index.unlink()
    assert verify(repository).code == 4
    (problem,) = problems(cluster.back_up(keep=Retention(last=1)))
    assert ("is damaged" in problem, "web (2026-01-01" in problem, "db (" in problem) == (True, True, False), problem
    if kind == "pack" and is_old_restic():
        overwrite(repository.largest_pack(), 100)  # The owner puts the file back, which no backup can know.
        assert not cluster.back_up().ok
    assert meshctl("repository repair", repository).code == 0
    assert cluster.back_up().ok


def test_a_scheduled_check_notices_a_snapshot_file_that_only_the_cache_has_intact(cluster, repository):
    repository.backup("20260101T020000Z").container("web", b"web").record()
    assert cluster.back_up(check=2).ok
    overwrite(repository.snapshot_files("disk=container_web")[0], 30)
    (problem,) = problems(cluster.back_up(check=2))
    assert "web (2026-01-01" in problem
    assert problems(cluster.back_up()) == [problem]


def test_a_backup_is_resumed_on_an_append_only_server_without_a_note(append_only_cluster, repository):
    assert append_only_cluster.back_up().ok
    before = {*repository.directory.glob("index/*"), *repository.directory.glob("snapshots/*")}
    for content in (b"one", b"two"):
        repository.write_snapshot([], {"interrupted": content})
    for file in {*repository.directory.glob("index/*"), *repository.directory.glob("snapshots/*")} - before:
        file.unlink()
    edit_state(append_only_cluster, unfinished=True)
    report = append_only_cluster.back_up()
    assert (report.ok, report.notes) == (True, ())


def cluster_password(cluster):
    (stored,) = (text for key, text in cluster.host.store.items() if key.startswith(keys.KEYS))
    return json.loads(stored)["text"]


def opens(repository, password):
    try:
        return bool(run_restic(repository.directory, "cat", "config", password=password))
    except subprocess.CalledProcessError:
        return False


def test_a_new_password_locks_the_old_one_out_and_keeps_all_backups(cluster, repository, meshctl):
    repository.backup("20260101T020000Z").container("web", b"web").record()
    assert cluster.back_up(changes_password=True).ok
    assert (opens(repository, PASSWORD), opens(repository, cluster_password(cluster))) == (False, True)
    assert "web 1 2026-01-01" in meshctl("repository list", repository).text


def test_an_append_only_server_keeps_the_old_password_until_its_file_is_deleted(append_only_cluster, repository):
    with pytest.raises(HostError, match="an old one still opens") as refused:
        append_only_cluster.back_up(changes_password=True)
    (file,) = re.findall(r"keys/\w+", refused.value.advice)
    (repository.directory / file).unlink()
    assert (opens(repository, PASSWORD), opens(repository, cluster_password(append_only_cluster))) == (False, True)


def test_a_password_that_was_published_but_never_added_does_not_lock_the_owner_out(repository, meshctl):
    async def publish():
        async with Worker(None, repository.access).running() as worker:
            await keys.publish_password(worker, keys.Password(), repository.recipients)

    asyncio.run(publish())
    assert meshctl("repository list", repository).code == 0


def test_the_cluster_gives_a_new_age_key_access_after_the_old_one_is_lost(cluster, repository, meshctl):
    assert cluster.back_up().ok
    cluster.seal = new_key(repository.seal.identity)
    assert "cannot decrypt the password" in meshctl("repository list", repository).text
    assert cluster.back_up().ok
    assert meshctl("restore-backup", repository).code == 0
