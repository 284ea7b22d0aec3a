"""The repositories and the command line with which the tests of backups work."""

import os
import shutil
from dataclasses import dataclass

import pytest

from meshctl.cli.commands import backup_repository
from meshctl.cli.main import run
from meshctl.cli.options import Options
from meshctl.errors import MeshctlError
from tests.fakes.repository import Repository


@dataclass(frozen=True)
class Outcome:
    code: int
    out: str
    text: str
    """Both streams of output, without line breaks."""


@pytest.fixture(autouse=True)
def _private_directories(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("TMPDIR", str(tmp_path))


@pytest.fixture
def fuse():
    if not (shutil.which("fusermount") and os.access("/dev/fuse", os.W_OK)):
        pytest.skip("FUSE cannot mount")


@pytest.fixture
def repository(tmp_path):
    return Repository.create(tmp_path)


@pytest.fixture
def meshctl(tmp_path, capsys):
    """Return a function that runs a command with the owner's key. There is no topology, so no host is tried."""

    def invoke(command, *arguments):
        words = [*command.split(), str(tmp_path / "my.yaml"), *map(str, arguments)]
        code = run([f"--age-identity={tmp_path}/key", f"--state-dir={tmp_path}/state", *words])
        out, err = capsys.readouterr()
        return Outcome(code, out, " ".join(f"{out} {err}".split()))

    return invoke


@pytest.fixture
def verify(capsys):
    """Return a function that does what `meshctl backup --verify` does, but cannot fall back on a host."""

    def invoke(repository):
        try:
            code = backup_repository.verify(Options(age_identity=repository.seal.identity), None, str(repository))
        except MeshctlError as error:
            return Outcome(error.exit_code, "", f"{error.message} {error.advice}")
        out = capsys.readouterr().out
        return Outcome(code, out, " ".join(out.split()))

    return invoke
