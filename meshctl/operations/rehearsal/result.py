"""The result of a rehearsal or of a real run, from which the text, the JSON output and the HTML page are produced."""

import json
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from meshctl.errors import CommandTimeout, MeshctlError, WaitError, single
from meshctl.host import overload

PASSED, FAILED, INCONCLUSIVE = "passed", "failed", "inconclusive"


def local_overload(file: Path = Path(overload.PRESSURE)) -> str:
    """Return the advice for a timeout if this machine, which runs the twin, is overloaded, and otherwise ""."""
    slow = file.exists() and overload.is_overloaded(file.read_text())
    return f"This machine is slow, because its CPUs are overloaded. {overload.ADVICE}" if slow else ""


@dataclass(frozen=True, slots=True)
class Issue:
    """A reason why a phase failed. `where` names a step, a host or an instance, and may be empty."""

    where: str
    what: str
    seen: str = ""
    advice: str = ""


@dataclass(frozen=True, slots=True)
class TimedStep:
    """A step in the timeline. `start_s` is relative to the start of its phase."""

    id: str
    state: str
    start_s: float
    seconds: float
    critical: bool = True


@dataclass(frozen=True, slots=True, order=True)
class Stall:
    """A period in which a series of writes or pings got no answer."""

    seconds: float
    what: str


@dataclass
class Phase:
    """One part of a rehearsal, such as building the twin or switching off a host."""

    name: str
    setup: bool = False
    """Whether the phase only prepares the twin, so that its failure says nothing about the change."""
    started: float = field(default_factory=time.time)
    seconds: float = 0.0
    summary: str = ""
    details: list[str] = field(default_factory=list)
    problems: list[Issue] = field(default_factory=list)
    steps: list[TimedStep] = field(default_factory=list)
    restarted: list[str] = field(default_factory=list)
    longest_stall: Stall | None = None

    def add_output(self, output: Mapping[str, Any]) -> None:
        """Add the problems and notes in the JSON output of a meshctl command."""
        for one in (*output.get("problems", ()), *output.get("errors", ())):
            step, host = one.get("step", ""), one["host"]
            where = step if step.endswith(f"@{host}") else " on ".join(filter(None, (step, host)))
            self.problems.append(Issue(where, one["what"], one.get("seen", ""), one["advice"]))
        if not output.get("ok", True) and not self.problems:
            self.problems.append(Issue("", "the run was interrupted"))
        self.details += output.get("notes", ())

    def add_error(self, error: MeshctlError) -> None:
        """Add an exception as one problem per affected host."""
        for one in single(error):
            slow = local_overload() if isinstance(one, CommandTimeout | WaitError) else ""
            self.problems.append(Issue(getattr(one, "host", ""), one.message, advice=f"{slow} {one.advice}".strip()))

    def add_run_log(self, text: str) -> None:
        """Add the steps of a finished run from its log. Steps that never started are omitted."""
        events = [json.loads(line) for line in text.split("\n")[:-1]]
        for run in (event for event in events if event["event"] == "run_finished"):
            offset = datetime.fromisoformat(run["time"]).timestamp() - run["wall_s"] - self.started
            steps = [event for event in events if event["event"] == "step_finished" and event["state"] != "blocked"]
            for one in sorted(steps, key=lambda event: event["at"] - event["seconds"]):
                start = round(max(0, offset + one["at"] - one["seconds"]), 3)
                critical = one["step"] in run["critical_path"]
                self.steps.append(TimedStep(one["step"], one["state"], start, one["seconds"], critical))

    def finish_step(self, name: str, *, ok: bool = True) -> None:
        """Add a step that began when the previous steps had finished, and that has finished now."""
        start = max((step.start_s + step.seconds for step in self.steps), default=0.0)
        seconds = max(0, time.time() - self.started - start)
        self.steps.append(TimedStep(name, "ok" if ok else "failed", round(start, 3), round(seconds, 3)))

    def finish(self) -> None:
        """Record the duration of the phase."""
        self.seconds = round(time.time() - self.started, 3)


@dataclass(frozen=True, slots=True)
class Writes:
    """The number of writes that Ceph acknowledged, and the number of those that could not be read back."""

    acknowledged: int
    lost: int


@dataclass(frozen=True, slots=True)
class Claim:
    """The prediction of `doctor` for the failure of a host or cable, and the observed outcome."""

    subject: str
    may_fail: bool
    survived: bool


@dataclass
class Result:
    """Everything that a report shows. `activity` is "rehearsal" or the name of a command."""

    cluster: str
    activity: str = "rehearsal"
    started: float = field(default_factory=time.time)
    phases: list[Phase] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    claims: list[Claim] = field(default_factory=list)
    loaded: bool = False
    """Whether the test load was started, so that stalls and restarts were measured."""
    writes: Writes | None = None
    kept: str = ""
    """The name of the twin's lab, if it was not removed."""

    @property
    def verdict(self) -> str:
        """`passed`, `failed`, or `inconclusive` if the twin could not be prepared or this machine was too slow."""
        failed = [phase for phase in self.phases if phase.problems]
        if not failed:
            return PASSED
        slow = self.activity == "rehearsal" and all(overload.ADVICE in one.advice for p in failed for one in p.problems)
        return INCONCLUSIVE if failed[0].setup or slow else FAILED

    @property
    def headline(self) -> str:
        """The verdict as a sentence."""
        return f"{self.cluster}: the {self.activity} {'was ' * (self.verdict == INCONCLUSIVE)}{self.verdict}"

    @property
    def seconds(self) -> float:
        """The time from the start until the end of the last phase."""
        return max((phase.started + phase.seconds - self.started for phase in self.phases), default=0.0)

    @property
    def longest_stall(self) -> Stall | None:
        """The longest stall of all phases."""
        return max((phase.longest_stall for phase in self.phases if phase.longest_stall), default=None)

    @property
    def restarted(self) -> list[str]:
        """The instances that were restarted in any phase."""
        return sorted({name for phase in self.phases for name in phase.restarted})

    def figures(self) -> list[tuple[str, str, str]]:
        """Return the main figures, each as a label, a value and an explanation."""
        stall, writes, unknown = self.longest_stall, self.writes, ("not measured", "")
        values = {
            "longest stall": (f"{stall.seconds:.1f} s", stall.what) if stall else ("none", "") if writes else unknown,
            "lost writes": (str(writes.lost), f"of {writes.acknowledged} acknowledged") if writes else unknown,
            "restarted instances": (str(len(self.restarted)), ", ".join(self.restarted)) if self.loaded else unknown,
        }
        return [(label, *value) for label, value in values.items()]

    def as_json(self) -> dict[str, Any]:
        """Return the JSON output of `rehearse`, without the `schema` key."""
        return {
            "ok": self.verdict == PASSED,
            "verdict": self.verdict,
            "cluster": self.cluster,
            "wall_s": round(self.seconds, 3),
            "longest_stall": self.longest_stall and asdict(self.longest_stall),
            "writes": self.writes and asdict(self.writes),
            "restarted": self.restarted,
            "claims": [asdict(claim) for claim in self.claims],
            "left_out": self.left_out,
            "kept": self.kept or None,
            "phases": [
                asdict(phase) | {"started": datetime.fromtimestamp(phase.started, UTC).isoformat()}
                for phase in self.phases
            ],
        }
