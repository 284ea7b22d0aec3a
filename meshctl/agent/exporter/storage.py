"""Metrics for the Ceph cluster."""

from collections.abc import Iterator

from meshctl.agent.system import System

from .sample import Settings, sample

_FIGURES = {
    "bytes_used": "used_bytes",
    "bytes_total": "size_bytes",
    "read_bytes_sec": "read_bytes_per_second",
    "write_bytes_sec": "written_bytes_per_second",
}


def ceph(settings: Settings, system: System) -> Iterator[str]:
    """Report Ceph's health checks, usage and placement groups.

    The data comes directly from the Ceph monitors. The Ceph manager's own exporter is not used, because it needs more
    resources than this whole program and stops when the manager's host fails.
    """
    if not settings["watches"]:
        return
    (status,) = system.ceph({"prefix": "status", "format": "json"})
    for name, check in status["health"]["checks"].items():
        yield sample("ceph_check", not check["muted"] and check.get("severity") != "HEALTH_OK", check=name)
    for key, name in _FIGURES.items():
        yield sample(f"ceph_{name}", status["pgmap"].get(key, 0))
    for group in status["pgmap"]["pgs_by_state"]:
        yield sample("ceph_placement_groups", group["count"], state=group["state_name"])
