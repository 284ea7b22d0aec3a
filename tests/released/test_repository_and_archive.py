"""The repository and the archive that each release wrote still open, with their data. `archive.py` records them."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from tests.released.archive import ARCHIVES, FILES, LINES


@pytest.fixture(params=["0.4.0", "0.5.0"])
def recorded(request):
    return ARCHIVES / request.param


@pytest.fixture
def meshctl(recorded, tmp_path):
    """Return a function that runs a command in a directory without a topology, so that no host is tried."""
    key = tmp_path / "identity"
    key.touch(0o600)
    key.write_text((recorded / "identity").read_text())
    command = [sys.executable, "-m", "meshctl", "-o", "json", f"--age-identity={key}", f"--state-dir={tmp_path}/state"]
    environment = os.environ | {"XDG_CACHE_HOME": str(tmp_path / "cache")}

    def run(*words):
        return json.loads(subprocess.check_output([*command, *words], cwd=tmp_path, env=environment, timeout=120))

    return run


@pytest.fixture
def archive(recorded):
    (file,) = recorded.glob("*.age")
    return file


@pytest.fixture
def repository(recorded, tmp_path):
    """Return a copy of the repository, because restic writes its locks there."""
    return f"restic:{shutil.copytree(recorded / 'repository', tmp_path / 'repository')}"


def test_the_archive_is_complete_and_has_its_topology(meshctl, archive):
    assert meshctl("restore-backup", archive)["written"]
    assert meshctl("backup", "--verify", archive)["ok"]


@pytest.mark.parametrize("file", FILES)
def test_a_file_in_the_archive_has_its_lines(meshctl, archive, tmp_path, file):
    meshctl("extract", archive, "web", file, "--out=extracted")
    assert (tmp_path / "extracted").read_text().split() == list(LINES)


@pytest.mark.needs("restic")
def test_the_repository_has_its_topology(meshctl, repository):
    assert meshctl("restore-backup", repository)["written"]
    assert meshctl("validate")["ok"]


@pytest.mark.needs("restic")
@pytest.mark.skipif(not os.access("/dev/fuse", os.W_OK), reason="FUSE cannot mount")
@pytest.mark.parametrize(("number", "file"), [(0, FILES[0]), (1, FILES[1])])
def test_a_file_in_the_repository_has_the_lines_of_its_backup(meshctl, repository, tmp_path, number, file):
    dates = sorted(backup["at"] for backup in meshctl("repository", "list", repository, "web")["backups"])
    assert len(dates) == len(LINES)
    meshctl("extract", repository, "web", file, f"--at={dates[number]}", "--out=extracted")
    assert (tmp_path / "extracted").read_text().split() == list(LINES[: number + 1])
