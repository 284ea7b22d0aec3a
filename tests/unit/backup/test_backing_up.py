"""The whole operation of `meshctl backup`, with a real restic and a real REST server."""

import json
import os
import shutil

import pytest

from meshctl.backup.envelope import DamagedError
from meshctl.topology.timers import Retention
from tests.fakes.repository import overwrite
from tests.fakes.repository_cluster import BackupCluster, rest_server

pytestmark = pytest.mark.needs("restic", "rclone")


@pytest.fixture
def cluster(repository):
    with rest_server(repository.home) as location:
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
    (repository.largest_pack() if kind == "pack" else index).unlink()
    assert verify(repository).code == 4
    (problem,) = problems(cluster.back_up(keep=Retention(last=1)))
    assert ("is damaged" in problem, "web (2026-01-01" in problem, "db (" in problem) == (True, True, False), problem
    assert meshctl("repository repair", repository).code == 0
    assert cluster.back_up().ok


def test_a_scheduled_check_notices_a_snapshot_file_that_only_the_cache_has_intact(cluster, repository):
    repository.backup("20260101T020000Z").container("web", b"web").record()
    assert cluster.back_up(check=2).ok
    overwrite(repository.snapshot_files("disk=container_web")[0], 30)
    (problem,) = problems(cluster.back_up(check=2))
    assert "web (2026-01-01" in problem
    assert problems(cluster.back_up()) == [problem]


def test_a_backup_is_resumed_on_an_append_only_server_without_a_note(repository):
    with rest_server(repository.home, "--append-only") as location:
        cluster = BackupCluster(location, repository.seal)
        assert cluster.back_up().ok
        before = {*repository.directory.glob("index/*"), *repository.directory.glob("snapshots/*")}
        for content in (b"one", b"two"):
            repository.write_snapshot([], {"interrupted": content})
        for file in {*repository.directory.glob("index/*"), *repository.directory.glob("snapshots/*")} - before:
            file.unlink()
        edit_state(cluster, unfinished=True)
        report = cluster.back_up()
    assert (report.ok, report.notes) == (True, ())
