"""The whole operation of `meshctl backup`, with a real restic and a real REST server."""

import json
import shutil

import pytest

from meshctl.backup.envelope import DamagedError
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
