"""Run files within a budget of time, two at once, beginning with the one that passed longest ago."""

import time

from tests.runner.files import CONTAINERS, ROTATING
from tests.runner.process import Process
from tests.runner.results import tested_commit

HOURS = {CONTAINERS: 10, ROTATING: 4}
AT_ONCE = 2
_POLL_SECONDS = 0.1


def budgets(files, hours):
    """Return the seconds for each group of the files. The groups share `hours` in the ratio of their defaults."""
    defaults = {group: default for group, default in HOURS.items() if any(file.group == group for file in files)}
    total = sum(defaults.values())
    return {group: 3600 * (hours or total) * default / total for group, default in defaults.items()}


def in_turn(files, results):
    """Sort the files by their last pass. Among equals, long files come first, and those that run alone are adjacent."""
    return sorted(files, key=lambda file: (results[file.name].date, file.alone, -results.expected_seconds(file.name)))


def say(text):
    print(time.strftime("%H:%M:%S"), text, flush=True)


class Scheduler:
    """Runs files and records their outcomes. `passed` and `failed` hold the names of those that have ended."""

    def __init__(self, results, cleanup_seconds):
        self.passed, self.failed = [], []
        self.interrupted = False
        self._results = results
        self._cleanup_seconds = cleanup_seconds
        self._running = {}
        """The commit on which each running process has started."""

    def interrupt(self, *_):
        """Start nothing more, and end the running files. This is a signal handler."""
        self.interrupted = True

    def run(self, files, seconds):
        """Run the files that are expected to end within this time, and interrupt those that then still run."""
        end = time.monotonic() + seconds
        waiting = in_turn(files, self._results)
        try:
            while not self.interrupted and (left := end - time.monotonic()) > 0:
                waiting = [file for file in waiting if self._results.expected_seconds(file.name) <= left]
                if not waiting and not self._running:
                    break
                if waiting and self._has_room_for(waiting[0]):
                    self._start(waiting.pop(0))
                else:
                    self._collect(self._record)
        finally:
            self._stop_all()

    def _has_room_for(self, file):
        if file.alone or any(process.file.alone for process in self._running):
            return not self._running
        return len(self._running) < AT_ONCE

    def _start(self, file):
        commit = tested_commit()
        process = Process(file, self._cleanup_seconds)
        self._running[process] = commit
        say(f"{file.name} has started; its output is in {process.log}")

    def _collect(self, report):
        time.sleep(_POLL_SECONDS)
        for process in list(self._running):
            if outcome := process.poll():
                report(process.file.name, self._running.pop(process), outcome)

    def _record(self, name, commit, outcome):
        if outcome.faults:
            self.failed.append(name)
            say(f"{name} FAILED after {outcome.seconds:.0f} s: {'; '.join(outcome.faults)}")
        else:
            self.passed.append(name)
            say(f"{name} passed in {outcome.seconds:.0f} s")
        if commit and commit == tested_commit():
            self._results.record(name, commit, outcome)
        else:
            say(f"{name} is not recorded, because the work tree did not stay on one commit without changes")

    def _stop_all(self):
        """Interrupt the running files. They count neither as passed nor as failed."""
        for process in self._running:
            say(f"interrupting {process.file.name}, and taking its labs down")
            process.interrupt()
        while self._running:
            self._collect(lambda name, _, outcome: say(f"{name} was interrupted: {'; '.join(outcome.faults)}"))
