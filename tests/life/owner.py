"""Run meshctl as an owner does, interrupt it at a chosen step, and follow its advice."""

import json
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass

from meshctl.lab.names import paths
from tests.lab.accepting import accepting
from tests.lab.conftest import ROOT
from tests.lab.guests import wait_for

LOCKED, REFUSED = 5, 6
_LONGEST_RUN = 1800
_WITHOUT_CONFIRMATION = {"status", "doctor", "verify", "plan", "why", "backup", "extract", "support", "lab"}


@dataclass(frozen=True)
class Interruption:
    """An action that follows `delay` seconds after the start of the first step whose id matches the pattern.

    Without an action, meshctl is killed.
    """

    pattern: str
    delay: float
    action: Callable[[], None] | None = None
    wait: Callable[[], None] = lambda: None
    """A function that returns at the moment of the interruption, after the delay."""


@dataclass(frozen=True)
class Run:
    words: tuple[str, ...]
    code: int
    report: dict
    progress: str

    @property
    def problems(self):
        return self.report.get("problems") or self.report.get("errors") or []

    def __str__(self):
        return f"`meshctl {shlex.join(self.words)}` exited with {self.code}: {self.problems}\n{self.progress[-3000:]}"


class Owner:
    """`directory` has the age identity `key`, and receives the output of all runs in `meshctl.log`."""

    def __init__(self, lab, directory, say):
        self._lab, self._directory, self._say = lab, directory, say
        self.source = ROOT
        """The directory with the version of meshctl that runs."""
        self.interruption = None
        """The interruption that the next runs are watched for. It happens only once."""

    def operate(self, command, *arguments):
        """Run a command on the topology, which must succeed, and return its report."""
        return self._succeed(*command.split(), self._lab.topology, *arguments)

    def attempt(self, command, *arguments):
        """Run a command on the topology, which may fail."""
        return self._run(*command.split(), self._lab.topology, *arguments)

    def _succeed(self, *words):
        run = self._run(*words)
        if run.code < 0:
            self._wait_for_hosts()
            run = self._run(*words)
        deadline = time.monotonic() + 300
        while run.code == LOCKED and not run.report.get("steps") and time.monotonic() < deadline:
            time.sleep(10)  # A scheduled job holds the lock.
            run = self._run(*words)
        assert run.code == 0, run
        return run.report

    def _wait_for_hosts(self):
        """Wait for a host that the killed run has told to reboot."""
        time.sleep(5)
        running = "systemctl is-system-running | grep -qv stopping"
        for host in paths(self._lab.name).nodes.glob("node*"):
            wait_for(host.name, lambda name=host.name: not self._lab.there(name, running).returncode, 300)

    def _run(self, *words):
        words, began = (*words, *_confirmation(words)), time.monotonic()
        if self.source == ROOT:  # Earlier releases reject the key `accept`.
            words = tuple(map(accepting, words))
        options = [f"--lab={self._lab.name}", "-ojson", f"--age-identity={self._directory / 'key'}"]
        output, progress = self._directory / "run.json", self._directory / "run.log"
        earlier = set(self._run_logs())
        with output.open("w") as stdout, progress.open("w") as stderr:
            argv = [sys.executable, "-m", "meshctl", *options, *words]
            process = subprocess.Popen(argv, cwd=self.source, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
            try:
                self._watch(process, earlier)
                process.wait(_LONGEST_RUN)
            finally:
                process.kill()
                process.wait()
        run = Run(words, process.returncode, json.loads(output.read_text() or "{}"), progress.read_text())
        with (self._directory / "meshctl.log").open("a") as log:
            log.write(f"{time.ctime()} $ meshctl {shlex.join(words)}\n{run.progress}{json.dumps(run.report)}\n")
        shown = shlex.join(words).replace(f"{self._directory}/", "")
        self._say(f"  meshctl {shown}: exit {run.code} after {time.monotonic() - began:.0f} s")
        return run

    def _run_logs(self):
        return paths(self._lab.name).state.glob("runs/*.jsonl")

    def _watch(self, process, earlier):
        deadline = time.monotonic() + _LONGEST_RUN
        while self.interruption and process.poll() is None and time.monotonic() < deadline:
            logs = set(self._run_logs()) - earlier
            steps = [step for log in logs for step in _started_steps(log) if re.search(self.interruption.pattern, step)]
            if steps:
                interruption, self.interruption = self.interruption, None
                time.sleep(interruption.delay)
                interruption.wait()
                self._say(f"  interrupting {interruption.delay:.1f} s after the start of {steps[0]}")
                (interruption.action or process.kill)()
            time.sleep(0.1)

    def follow(self, advice, host):
        """Run the commands in a piece of advice as they are printed: meshctl's here, and all others on the host."""
        self._say(f"  advice: {advice}")
        for command in advice.split("`")[1::2]:
            if command.startswith("meshctl "):
                self._succeed(*shlex.split(command)[1:])
            else:
                self._lab.ssh(host, command)

    def diagnosis(self):
        return self.attempt("doctor", "--timeout=30").report

    def follow_doctor(self, *issues):
        """Follow the advice of `doctor` for one of these issues, and return whether it has found any."""
        report = self.diagnosis()
        finding = next((one for one in (*report["issues"], *report["notes"]) if one["issue"] in issues), None)
        if finding:
            self.follow(finding["fix"], finding["host"])
        return finding is not None


def _confirmation(words):
    """Return the options with which a script gives the answer that the command would ask for."""
    if "--yes" in words or words[0] in _WITHOUT_CONFIRMATION:
        return ()
    names = {("replace",): 2, ("disk", "replace"): 3}
    return ("--yes", *(words[place] for command, place in names.items() if words[: len(command)] == command))


def _started_steps(log):
    events = (json.loads(line) for line in log.read_text().splitlines(keepends=True) if line.endswith("\n"))
    return [event["step"] for event in events if event["event"] == "step_started"]
