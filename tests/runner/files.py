"""Find the files whose tests need real daemons, and read from their markers how they run."""

import io
import re
from collections import defaultdict
from contextlib import redirect_stdout
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

CONTAINERS = "containers"
ROTATING = "rotating"
_TIME_LIMIT_HOURS = 3


@dataclass(frozen=True)
class File:
    """A file of tests. The name of tests/lab/healing/test_crashes.py is `lab/healing/crashes`."""

    name: str
    path: Path
    tests: int
    group: str
    alone: bool
    time_limit: float
    """The seconds after which the file is interrupted."""
    wrapper: tuple[str, ...]

    def matches(self, pattern):
        """Return whether the pattern is the file's group, or matches consecutive parts of its name."""
        return pattern == self.group or fnmatchcase(f"/{self.name}/", f"*/{pattern}/*")


class _Collector:
    def __init__(self):
        self.items = defaultdict(list)

    def pytest_itemcollected(self, item):
        self.items[item.path].append(item)


def discover(directory):
    """Return the files that have a test with the marker `lab` or `vagrantfile`. Exit if a file cannot be imported."""
    collector = _Collector()
    with redirect_stdout(io.StringIO()) as output:
        code = pytest.main(["--collect-only", "-qq", "-m", "lab or vagrantfile", str(directory)], plugins=[collector])
    if code:
        errors = re.sub(r"(?m)^\S+\.py: \d+\n", "", output.getvalue())  # The other lines count the tests of each file.
        raise SystemExit(f"{errors}\npytest cannot collect the tests in {directory}.")
    files = []
    for path, items in sorted(collector.items.items()):
        marks = {mark.name: mark for item in items for mark in item.iter_markers()}
        if "lab" in marks or "vagrantfile" in marks:
            files.append(_describe_file(path, directory, len(items), marks))
    return files


def _describe_file(path, directory, tests, marks):
    hours = marks["time_limit"].kwargs["hours"] if "time_limit" in marks else _TIME_LIMIT_HOURS
    return File(
        name=str(path.relative_to(directory).with_name(path.stem.removeprefix("test_"))),
        path=path,
        tests=tests,
        group=ROTATING if "rotating" in marks else CONTAINERS,
        alone="alone" in marks,
        time_limit=hours * 3600,
        wrapper=marks["wrapper"].args if "wrapper" in marks else (),
    )
