"""Convert the report of a run to the JSON object that docs/reference/cli.md describes."""

from collections.abc import Iterable
from typing import Any

from meshctl.contract.role import Problem
from meshctl.engine.events import Report, StepResult
from meshctl.errors import HostError, MeshctlError


def as_json(report: Report) -> dict[str, Any]:
    """Return the JSON output of a run, without the `schema` key. Durations are rounded to milliseconds."""
    return {
        "ok": report.ok,
        "changed": len(report.changes),
        "wall_s": round(report.wall_s, 3),
        "critical_path_s": round(sum(result.seconds for result in report.critical_path), 3),
        "critical_path": [result.step.id for result in report.critical_path],
        "controller": {"cpu_s": round(report.cpu_s, 3), "max_rss_mb": round(report.max_rss_mb, 1)},
        "steps": [_step(result) for result in report.results],
        "problems": [
            *([_problem("", _from_error(report.stopped))] if report.stopped else []),
            *(_problem(result.step.id, problem) for result in report.results for problem in result.problems),
        ],
        "notes": list(report.notes),
    }


def not_started(errors: Iterable[MeshctlError]) -> dict[str, Any]:
    """Return the JSON output of a run that failed before its first step, for example while connecting."""
    return {
        "ok": False,
        "changed": 0,
        "wall_s": 0.0,
        "critical_path_s": 0.0,
        "critical_path": [],
        "controller": {"cpu_s": 0.0, "max_rss_mb": 0.0},
        "steps": [],
        "problems": [_problem("", _from_error(error)) for error in errors],
        "notes": [],
    }


def _from_error(error: MeshctlError) -> Problem:
    host = error.host if isinstance(error, HostError) else ""
    return Problem(host=host, what=error.message, expected="", seen="", advice=error.advice)


def _step(result: StepResult) -> dict[str, Any]:
    return {
        "id": result.step.id,
        "state": str(result.state),
        "seconds": round(result.seconds, 3),
        "changed": len(result.changes),
    }


def _problem(step: str, problem: Problem) -> dict[str, str]:
    return {
        "step": step,
        "host": problem.host,
        "what": problem.what,
        "expected": problem.expected,
        "seen": problem.seen,
        "command": problem.command,
        "advice": problem.advice,
    }
