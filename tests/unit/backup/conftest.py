"""The repositories and the command line with which the tests of backups work."""

import os
import shutil
from dataclasses import dataclass

import pytest

from meshctl.cli.main import run
from tests.fakes.repository import Repository


@dataclass(frozen=True)
class Outcome:
    code: int
    out: str
    text: str
    """Both streams of output, without line breaks."""


@pytest.fixture(autouse=True)
def _private_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.fixture
def fuse():
    if not (shutil.which("fuse2fs") and os.access("/dev/fuse", os.W_OK)):
        pytest.skip("fuse2fs cannot run")


@pytest.fixture
def repository(tmp_path):
    return Repository.create(tmp_path)


@pytest.fixture
def meshctl(tmp_path, capsys):
    """Return a function that runs a command with the owner's key. The topology file does not exist at first."""

    def invoke(command, *arguments):
        words = [*command.split(), str(tmp_path / "my.yaml"), *map(str, arguments)]
        code = run([f"--age-identity={tmp_path}/key", f"--state-dir={tmp_path}/state", *words])
        out, err = capsys.readouterr()
        return Outcome(code, out, " ".join(f"{out} {err}".split()))

    return invoke
