"""Disturbing bootstraps, running them again, and judging how that ends."""

import math
import random
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.matrix.arena import Arena, Ended
from tests.matrix.points import Point

KILLED = -9
POINTS_PER_CLUSTER = 60


@dataclass
class Verdict:
    """What came of the points that one cluster met while it was made."""

    struck: dict[Point, str] = field(default_factory=dict)
    """Where each disturbance came, in their order; points that no run met are not here."""
    said: list[str] = field(default_factory=list)
    """What the operator was told by each run that could still say something."""
    faults: list[str] = field(default_factory=list)
    seconds: float = 0.0

    @property
    def ok(self) -> bool:
        """Whether everything went as promised."""
        return not self.faults


def try_points(points, seed, run_trial):
    """Meet the points in as few clusters as possible, and return the verdicts.

    Points that a cluster has not met get another one. A group that fails is split in half, to find the point at fault.
    """
    groups, missed, verdicts = _groups(points, seed), [], []
    while groups:
        group = groups.pop(0)
        verdicts.append(verdict := run_trial(group))
        _print_verdict(verdict, group)
        met = list(verdict.struck)
        if met:
            missed += [point for point in group if point not in verdict.struck]
        if not verdict.ok and len(met) > 1:
            groups += [met[: len(met) // 2], met[len(met) // 2 :]]
        if not groups:
            groups, missed = _groups(missed, seed), []
    return verdicts


def _groups(points, seed):
    """Split the points into groups of about the same size, each of which is spread over all steps."""
    mixed = random.Random(seed).sample(points, len(points))  # noqa: S311  (a seed must repeat its groups)
    number = math.ceil(len(mixed) / POINTS_PER_CLUSTER)
    return [mixed[first::number] for first in range(number)]


def _print_verdict(verdict, group):
    result = "passed" if verdict.ok else "FAILED"
    print(f"{result}: {len(verdict.struck)} of {len(group)} points met, {verdict.seconds:.0f} s")
    for line in (*verdict.faults[:30], *(f"told: {text[:400]}" for text in verdict.said)):
        print(f"    {line}")
    if not verdict.struck:
        print("    never met:", *group)


def trial(arena: Arena, points: Sequence[Point]) -> Verdict:
    """From empty hosts: run again and again, each run disturbed at the first of the points it meets, until one ends.

    Then run undisturbed, and compare with a run that never was disturbed.
    """
    verdict, began, left = Verdict(), time.monotonic(), list(points)
    arena.reset()
    while left:
        done = arena.disturbed(left)
        if not done.struck:
            verdict.faults += [] if done.code == 0 else [f"undisturbed, it ended with {done.code}: {_ending(done)}"]
            break
        point = Point.parse(done.struck[0])
        left.remove(point)
        verdict.struck[point] = done.struck[1]
        verdict.faults += [f"{point}: {fault}" for fault in _judge(point, done)]
        verdict.said += [f"{point}: {text}" for text in _told(done)]
        if point.kind == "power":
            arena.power_on(point.host)
    verdict.faults += _judge_end(arena, verdict)
    verdict.seconds = time.monotonic() - began
    return verdict


def _judge_end(arena: Arena, verdict: Verdict) -> list[str]:
    done = arena.patient_bootstrap()
    lost = {point.host for point in verdict.struck if point.kind == "power"}
    return [f"the run afterwards ended with {done.code}: {_ending(done)}"] if done.code else _compare(arena, lost)


def _ending(done: Ended) -> str:
    return f"{done.said[-3000:]} {_told(done)}"


def _compare(arena: Arena, lost: set[str]) -> list[str]:
    return [*arena.check_again(), *(f"end state: {line}" for line in arena.wait_until_same(lost))]


def _judge(point: Point, done: Ended) -> list[str]:
    """What the disturbed run itself should have done and didn't."""
    if point.kind == "kill":
        return [] if done.code == KILLED else [f"the controller ended with {done.code}"]
    if done.code == 0:
        return []  # its work was done, or went on over another connection
    if point.kind == "ssh":
        return [f"the run did not survive the end of its connection: {_ending(done)}"]
    return _judge_report(point, done)


def _judge_report(point: Point, done: Ended) -> list[str]:
    """A clear error that names the host, and every step ended that did not need a failed one."""
    steps = {step["id"]: step["state"] for step in done.report.get("steps", [])}
    problems = done.report.get("problems", [])
    faults = [] if done.code == 4 else [f"exit code {done.code} instead of 4: {done.said[-1000:]}"]
    if left := [name for name, state in steps.items() if state not in {"ok", "changed", "failed", "blocked"}]:
        faults.append(f"did not go on with {', '.join(left)}")
    if not any(point.host in f"{problem['host']} {problem['what']} {problem['advice']}" for problem in problems):
        faults.append(f"no problem names {point.host}: {problems}")
    return faults + [f"unclear: {problem['what']}" for problem in problems if "internal error" in problem["what"]]


def _told(done: Ended) -> list[str]:
    return [
        f"{p['step']} {p['host']}: {p['what']} / {p['seen']} / {p['advice']}" for p in done.report.get("problems", [])
    ]
