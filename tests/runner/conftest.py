"""A small Git repository, whose test files need no lab, for the tests of the runner."""

import os
import shutil
import subprocess
import sys
import textwrap
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
_SAMPLE = """\
import os, pathlib, signal, subprocess, sys, time
import pytest

pytestmark = [{marks}]

def note(event):
    with open("build/events", "a") as events:
        events.write(event + "\\n")

def wait_for(event):
    deadline = time.monotonic() + 60
    while event not in pathlib.Path("build/events").read_text().splitlines():
        assert time.monotonic() < deadline
        time.sleep(0.05)

@pytest.fixture(scope="module", autouse=True)
def lab():
    try:
        note("{name} up")
        yield
    finally:
        note("{name} down")

def test_first(record_testsuite_property):
{body}

def test_second():
    note("{name} second")
"""
# This stands in for meshctl's command line, so that no test needs root or removes a real lab.
_MESHCTL = """\
import sys
with open("build/events", "a") as events:
    events.write(" ".join(["meshctl", *sys.argv[1:4]]) + "\\n")
"""


@dataclass(frozen=True)
class Project:
    root: Path

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def add(self, name, body="pass", *marks, seconds=1):
        """Add and commit a file of two tests. `body` is the first test, and `seconds` the file's estimate."""
        marks = ", ".join(f"pytest.mark.{mark}" for mark in ("lab", *marks))
        self.write(f"tests/test_{name}.py", _SAMPLE.format(name=name, marks=marks, body=textwrap.indent(body, "    ")))
        with (self.root / "tests/runner/estimates.yaml").open("a") as estimates:
            estimates.write(f"{name}: {seconds}\n")
        self.commit()

    def git(self, *arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *identity, *arguments], cwd=self.root, text=True)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message=Change")

    def head(self):
        return self.git("rev-parse", "HEAD")[:12]

    def start(self, *arguments):
        self.write("build/events", "")
        environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        # With -P, the runner imports the real meshctl, and only its subprocesses get the one in this repository.
        command = [sys.executable, "-Pm", "tests.runner", *arguments]
        return subprocess.Popen(command, cwd=self.root, env=environment, **options)

    def run(self, *arguments, code=0):
        with self.start(*arguments) as runner:
            output = runner.communicate(timeout=240)[0]
        assert runner.returncode == code, output
        return output

    def events(self):
        return (self.root / "build/events").read_text().splitlines()

    def started(self):
        return [event.removesuffix(" up") for event in self.events() if event.endswith(" up")]

    def results(self):
        return yaml.safe_load((self.root / "tests/results.yaml").read_text()) or {}


@pytest.fixture
def project(tmp_path):
    project = Project(tmp_path)
    markers = "".join(f"  {name}\n" for name in ("lab", "rotating", "alone", "stages", "time_limit", "wrapper"))
    project.write("pytest.ini", f"[pytest]\naddopts = --import-mode=importlib\nmarkers =\n{markers}")
    project.write(".gitignore", "build\n__pycache__\n.pytest_cache\n")
    project.write("meshctl.py", _MESHCTL)
    project.write("tests/results.yaml", "")
    project.write("tests/runner/estimates.yaml", "")
    shutil.copy(ROOT / "tests/conftest.py", tmp_path / "tests")
    project.git("init", "--quiet")
    return project
