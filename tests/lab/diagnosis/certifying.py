"""Run `certify`, and read its report."""

from typing import Any

from tests.lab.conftest import Lab
from tests.unit.cli.schemas import check

# A machine that runs other tests at the same time is slow; the sick links below are slower by far.
WISHES = (
    "certify: {throughput: 5, rate: 50, seconds: 1, latency_median: 300, latency_p99: 5000, loss: 2, clock: 5000, "
    "failover_carrier: 3000, failover_silent: 5000}\n"
)


def certify(lab: Lab, *options: str, code: int) -> dict[str, Any]:
    done = lab.call("--output", "json", "certify", lab.topology, "--yes", *options, timeout=1800)
    assert done.returncode in {0, code}, done.stderr + done.stdout
    report = check(done.stdout, "meshctl/certify/1")
    assert done.returncode == code, failed(report)
    return report


def failed(report: dict[str, Any]) -> list[str]:
    """Everything that is worth reading when a verdict is another than expected."""
    keys = ("where", "what", "expected", "seen")
    return [" | ".join(entry[key] for key in keys) for entry in report["checks"] if entry["verdict"] == "fail"]


def failures(report: dict[str, Any]) -> set[tuple[str, str]]:
    """Where and what, of everything that failed."""
    return {(entry["where"], entry["what"]) for entry in report["checks"] if entry["verdict"] == "fail"}
