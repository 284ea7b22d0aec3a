"""Metrics from the result of the last examination, which is what `doctor` would print."""

from collections import Counter
from collections.abc import Iterator

from meshctl.agent import examination
from meshctl.agent.system import System

from .sample import Settings, sample

_MOST_PARTS = 50
"""The most parts that are reported for one alert. The limit is not shared, so that instances hide no other fault."""
_LONGEST_TEXT = 1000


def examined(_settings: Settings, system: System) -> Iterator[str]:
    """Report the result's alerts and its age. A result from a minority of the hosts has no age, so it is overdue."""
    if system.path(f"/etc/systemd/system/{examination.UNIT}").exists():
        yield sample("examiner_installed", 1)
    if not (found := examination.read(system)):
        return
    result, arrival = found
    if result["majority"]:
        yield sample("examination_age_seconds", abs(system.date() - arrival))
        yield sample("examination_seconds", result["seconds"])
    parts = Counter[str]()
    for alert in result["alerts"]:
        parts[alert["name"]] += 1
        if parts[alert["name"]] <= _MOST_PARTS:
            # Prometheus would add this host's name to a series without the label `host`.
            labels = {"alert": alert["name"], "host": result["cluster"], **alert["labels"]}
            texts = {"evidence": _one_line(alert["evidence"])[:_LONGEST_TEXT], "fix": _whole_advice(alert["fix"])}
            yield sample("examination_alert", alert["sightings"], **labels, **texts)


def _whole_advice(advice: str) -> str:
    """Return the advice on one line, or "" if it is too long. A part of a command could do harm."""
    return _one_line(advice) if len(advice) <= _LONGEST_TEXT else ""


def _one_line(text: str) -> str:
    return " ".join(text.split())
