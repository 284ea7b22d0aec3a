"""Read and write tests/results.yaml, and name the commit to which a result belongs."""

import subprocess
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

import yaml

RESULTS = Path("tests/results.yaml")
ESTIMATES = Path("tests/runner/estimates.yaml")
_TYPICAL_SECONDS = 760
"""The estimate for a file that has never been timed. It is the mean of the files that have."""
_HEADER = "# The last pass of each file, and a failure that followed it. `make test-all` writes this file.\n"


def tested_commit():
    """Return the last commit that has changed more than the results, or None if the work tree differs from it."""
    paths = ["--", ".", f":!{RESULTS}"]
    if subprocess.check_output(["git", "--no-optional-locks", "status", "--porcelain", "-unormal", *paths]):
        return None
    return subprocess.check_output(["git", "log", "-1", "--format=%H", *paths], text=True)[:12]


@dataclass(frozen=True)
class Result:
    """The last pass of a file. `failed_on` is the commit of a later failure."""

    commit: str = ""
    date: str = ""
    incus: str = ""
    seconds: int = 0
    failed_on: str = ""

    def passed_on(self, commit):
        return self.commit == commit and not self.failed_on


class Results:
    """The recorded results, by the names of the files."""

    def __init__(self):
        self._estimates = _read(ESTIMATES)
        self._entries = _read(RESULTS)

    def __getitem__(self, name):
        return Result(**self._entries.get(name, {}))

    def expected_seconds(self, name):
        return self[name].seconds or self._estimates.get(name, _TYPICAL_SECONDS)

    def is_timed(self, name):
        """Return whether the expected duration comes from a pass or an estimate for this file."""
        return bool(self[name].seconds) or name in self._estimates

    def record(self, name, commit, outcome):
        """Write a pass or a failure. A failure keeps the last pass, whose date decides the file's next turn."""
        self._entries = _read(RESULTS)  # Another runner may have added results.
        if outcome.faults:
            result = replace(self[name], failed_on=commit)
        else:
            date = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S")
            result = Result(commit, date, ", ".join(outcome.incus), max(1, round(outcome.seconds)))
        self._entries[name] = {key: value for key, value in asdict(result).items() if value}
        self._write()

    def _write(self):
        """Write one line for each file that still exists."""
        entries = {name: entry for name, entry in sorted(self._entries.items()) if _path_of(name).exists()}
        RESULTS.write_text(_HEADER + yaml.safe_dump(entries, default_flow_style=None, sort_keys=False, width=1000))


def _path_of(name):
    path = RESULTS.parent / name
    return path.with_name(f"test_{path.name}.py")


def _read(path):
    return yaml.safe_load(path.read_text()) or {}
