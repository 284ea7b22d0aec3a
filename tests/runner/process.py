"""Run one file in a pytest process of its own, and judge its report."""

import os
import signal
import subprocess
import sys
import time
import uuid
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET

from tests.runner import labs

LOGS = Path("build/tests")
_LAB_SEARCH_SECONDS = 3
_SHORTCUTS = ("PYTEST_ADDOPTS", "MESHCTL_QUIET")
"""The variables that would let a file pass without running whole."""


@dataclass(frozen=True)
class Outcome:
    """The end of one run of a file. The file has passed if there are no faults."""

    faults: list[str]
    seconds: float
    incus: list[str]


class Process:
    """A running file. After an interrupt, pytest has `cleanup_seconds` to take its labs down."""

    def __init__(self, file, cleanup_seconds):
        self.file = file
        self.log = LOGS / f"{file.name}.log"
        self._report = self.log.with_suffix(".xml")
        self._cleanup_seconds = cleanup_seconds
        self._owner = uuid.uuid4().hex
        self._labs, self._incus, self._faults = set(), set(), []
        self._began = self._next_search = time.monotonic()
        self._kill_at = None
        self._pytest = self._start()

    def _start(self):
        self.log.parent.mkdir(parents=True, exist_ok=True)
        self._report.unlink(missing_ok=True)
        options = ["-v", "-rA", "--capture=tee-sys", "--durations=0", f"--junit-xml={self._report}"]
        environment = {name: value for name, value in os.environ.items() if name not in _SHORTCUTS}
        with self.log.open("w") as log:
            return subprocess.Popen(
                [*self.file.wrapper, sys.executable, "-um", "pytest", *options, self.file.path],
                env=environment | {labs.OWNER: self._owner},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def interrupt(self):
        """Act like Ctrl-C, but only once: a second signal would abort the fixtures' cleanup."""
        if self._kill_at is None:
            self._kill_at = time.monotonic() + self._cleanup_seconds
            self._signal(signal.SIGINT)

    def poll(self):
        """Enforce the time limit, and return the outcome once the file has ended and its labs are down."""
        now = time.monotonic()
        if now >= self._next_search:
            self._next_search = now + _LAB_SEARCH_SECONDS
            self._search_labs()
        if self._pytest.poll() is not None:
            return self._finish()
        if self._kill_at is None and now - self._began > self.file.time_limit:
            self._faults.append(f"the time limit of {self.file.time_limit / 3600:g} h has expired")
            self.interrupt()
        if self._kill_at is not None and now > self._kill_at:
            self._signal(signal.SIGKILL)
        return None

    def _signal(self, number):
        with suppress(ProcessLookupError):  # All processes of the group have exited.
            os.killpg(self._pytest.pid, number)

    def _search_labs(self):
        for name in labs.running_labs(self._owner):
            self._labs.add(name)
            self._incus |= labs.incus_versions(name)

    def _finish(self):
        seconds = time.monotonic() - self._began
        self._signal(signal.SIGKILL)
        self._search_labs()
        report = self._read_report()
        faults = self._faults + _faults_in(report, self._pytest.returncode, self.file.tests)
        faults += [f"the lab {name} could not be removed" for name in sorted(self._labs) if not labs.take_down(name)]
        reported = {one.get("value") for one in report.iter("property") if one.get("name") == "incus"}
        return Outcome(faults, seconds, sorted(self._incus | reported))

    def _read_report(self):
        try:
            return ET.parse(self._report).getroot()  # noqa: S314  (pytest wrote it)
        except (FileNotFoundError, ET.ParseError):  # pytest was killed, which its exit code shows.
            return ET.Element("testsuites")


def _faults_in(report, exit_code, tests):
    """Return the reasons why the file has not passed. All of its tests must have run, and none may be skipped."""
    cases = [case for case in report.iter("testcase") if case.get("name")]
    faults = []
    for case in cases:
        if (skipped := case.find("skipped")) is not None:
            faults.append(f"{case.get('name')} was skipped: {skipped.get('message')}")
        if case.find("failure") is not None or case.find("error") is not None:
            faults.append(f"{case.get('name')} failed")
    if len(cases) < tests:
        faults.append(f"only {len(cases)} of {tests} tests have run")
    if exit_code and not faults:
        faults.append(f"pytest exited with {exit_code}")
    return faults
