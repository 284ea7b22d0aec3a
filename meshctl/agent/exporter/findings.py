"""Metrics from the result of the last examination, which is what `doctor` would print."""

from collections.abc import Iterator

from meshctl.agent import examination
from meshctl.agent.observer import record
from meshctl.agent.system import System

from .sample import Settings, sample

_MOST_FAULTS = 50
_LONGEST_TEXT = 600


def examined(_settings: Settings, system: System) -> Iterator[str]:
    """Report the age of the result and its faults. A result from a minority of the hosts does not count."""
    if system.path(f"/etc/systemd/system/{examination.UNIT}").exists():
        yield sample("examiner_installed", 1)
    if not (found := examination.read(system)):
        return
    result, arrival = found
    if not result["majority"]:
        return
    yield sample("examination_age_seconds", abs(system.date() - arrival))
    yield sample("examination_seconds", result["seconds"])
    samples: dict[tuple[str, str], str] = {}
    for fault in result["faults"]:
        labels = {"host": fault["host"], "evidence": _one_line(fault["evidence"]), "fix": _one_line(fault["fix"])}
        key = (fault["issue"] or fault["layer"], fault["host"])
        if fault["issue"]:
            samples.setdefault(key, sample("examination_issue", 1, issue=fault["issue"], **labels))
        else:
            samples.setdefault(key, sample("examination_failed_check", 1, layer=fault["layer"], **labels))
    yield from list(samples.values())[:_MOST_FAULTS]


def signals(system: System) -> dict[str, object]:
    """Return whether a run of meshctl is changing a host, and the faulty parts in this host's record if it has one."""
    found = record.current(system)
    faults = sorted((fault.issue, fault.part) for fault in found.faults) if found else None
    return {"operated": system.operated(), "faults": faults}


def _one_line(text: str) -> str:
    return " ".join(text.split())[:_LONGEST_TEXT]
