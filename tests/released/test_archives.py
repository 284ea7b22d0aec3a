"""The chains of archives that the releases without repositories wrote still open, with their data."""

import json
import subprocess
import sys

import pytest

from tests.released.archive import ARCHIVES, FILES, LINES

TOPOLOGY = ARCHIVES.with_name("topologies") / "triangle.yaml"


@pytest.fixture(params=["0.2.0", "0.3.0"])
def archives(request):
    """Return the full archive and the incremental one."""
    full, incremental = sorted((ARCHIVES / request.param).glob("*.age"))
    return full, incremental


@pytest.fixture
def meshctl(archives, tmp_path):
    key = tmp_path / "identity"
    key.touch(0o600)
    key.write_text((archives[0].parent / "identity").read_text())
    command = [sys.executable, "-m", "meshctl", "-o", "json", f"--age-identity={key}", f"--state-dir={tmp_path}"]
    return lambda *words: json.loads(subprocess.check_output([*command, *words], cwd=tmp_path, timeout=120))


def test_the_chain_is_complete(meshctl, archives):
    assert meshctl("backup", TOPOLOGY, "--verify", archives[-1])["ok"]


@pytest.mark.parametrize(("number", "file"), [(0, FILES[0]), (1, FILES[0]), (1, FILES[1])])
def test_a_file_has_the_lines_of_its_backup(meshctl, archives, tmp_path, number, file):
    meshctl("extract", archives[number], "web", file, "--out=extracted")
    assert (tmp_path / "extracted").read_text().split() == list(LINES[: number + 1])
