"""Find out why a daemon is silent: its package or its unit is missing, or it has exited with an error.

A role names the daemon's unit in `Problem.unit` or `Finding.unit`, and meshctl calls `why_silent` for it. A host on
which nothing is wrong is therefore never asked.
"""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.systemd.units import UnitFailure, unit_failure
from meshctl.topology import Topology

_PACKAGES = {
    "ceph-mds": "ceph-mds",
    "ceph-mgr": "ceph-mgr",
    "ceph-mon": "ceph-mon",
    "ceph-osd": "ceph-osd",
    "ceph-radosgw": "radosgw",
    "chrony": "chrony",
    "frr": "frr",
    "incus": "incus-base",
    "meshctl-alertmanager": "prometheus-alertmanager",
    "meshctl-node": "prometheus-node-exporter",
    "meshctl-prometheus": "prometheus",
    "ovn-controller": "ovn-host",
    "ovn-northd": "ovn-central",
    "ovn-ovsdb": "openvswitch-common",
    "ovs-vswitchd": "openvswitch-switch",
    "ovsdb-server": "openvswitch-common",
}
"""The package with the program of the units that begin with each prefix."""

_STARTED_BY_OTHERS = ("ceph-mds@", "ceph-mgr@", "ceph-radosgw@", "incus.")
"""The units that can leave the state `failed` without an operator.

Healing restarts these daemons of Ceph when a fenced host returns, and each client starts Incus through its socket.
"""

_REMOVED = frozenset({"", "not-installed", "config-files"})
"""The states of a removed package in dpkg. A package that is being upgraded has none of them."""


@dataclass(frozen=True, slots=True)
class Silence:
    """The reason why a daemon does not run."""

    cause: str
    """A short clause, such as "the package chrony is not installed"."""
    errors: tuple[str, ...] = ()
    """The last errors that the daemon has logged."""
    advice: str = ""
    """The way out. It is empty if the role that runs the daemon knows better."""
    lasting: bool = True
    """Whether only an operator can bring the daemon back."""

    def __str__(self) -> str:
        return "\n".join((self.cause, *self.errors))


def package_of(unit: str) -> str:
    """Return the package that contains the program of a unit, or "" for the units of meshctl's agent."""
    return next((package for prefix, package in _PACKAGES.items() if unit.startswith(prefix)), "")


async def why_silent(topology: Topology, host: Host, unit: str) -> Silence | None:
    """Return why the daemon of a unit does not run, or None if the host shows no reason or does not answer."""
    try:
        failure, is_removed = await asyncio.gather(unit_failure(host, unit), _is_removed(host, package_of(unit)))
    except HostError:  # The problem that the caller wants to explain is reported without a cause.
        return None
    if is_removed and not failure.runs_from_unit_file:
        return _missing_package(topology, host.name, package_of(unit))
    return _unit_silence(topology, host.name, unit, failure)


async def _is_removed(host: Host, package: str) -> bool:
    if not package:
        return False
    result = await host.query(["dpkg-query", "-W", "-f", "${db:Status-Status}", package], ok=(0, 1))
    return result.stdout.strip() in _REMOVED


def _missing_package(topology: Topology, host: str, package: str) -> Silence:
    bootstrap = f"`meshctl bootstrap {topology.source}`"
    if topology.packages.install:
        advice = bootstrap_first(f"Run {bootstrap} to install {package} on {host}.")
    else:
        advice = f"On {host}, run `apt-get install -y {package}`. Then run {bootstrap}."
    return Silence(f"the package {package} is not installed", advice=advice)


def _unit_silence(topology: Topology, host: str, unit: str, failure: UnitFailure) -> Silence | None:
    """Judge the state of a unit. The log of a daemon that runs or starts is ignored, because its errors may pass."""
    bootstrap = f"`meshctl bootstrap {topology.source}`"
    if failure.load == "masked":
        advice = f"Unless it was masked on purpose, run `systemctl unmask {unit}` on {host}, and then {bootstrap}."
        return Silence(f"{unit} is masked", advice=advice)
    if failure.load == "not-found":
        return Silence(f"the unit {unit} does not exist", advice=_missing_unit_advice(host, unit, bootstrap))
    if failure.failed:
        return Silence(f"{unit} has failed", failure.lines, lasting=not unit.startswith(_STARTED_BY_OTHERS))
    if failure.restarts:
        return Silence(f"{unit} has exited, and systemd will start it again", failure.lines, lasting=False)
    return None


def _missing_unit_advice(host: str, unit: str, bootstrap: str) -> str:
    if unit.startswith("meshctl-"):
        return bootstrap_first(f"Run {bootstrap} to create it.")
    return f"On {host}, reinstall the package that `dpkg -S {_file_name(unit)}` names. Then run {bootstrap}."


def _file_name(unit: str) -> str:
    """Return the name of the file that defines a unit.

    >>> _file_name("ceph-osd@1.service"), _file_name("frr.service")
    ('ceph-osd@.service', 'frr.service')
    """
    template, at, _ = unit.partition("@")
    return f"{template}@.service" if at else unit


async def read_silences(cluster: Cluster, daemons: Iterable[tuple[str, str]]) -> dict[tuple[str, str], Silence]:
    """Look once at each pair of a host's name and a unit, and return the reasons that were found."""
    asked = [(name, unit) for name, unit in dict.fromkeys(daemons) if unit and name in cluster.hosts]
    found = await asyncio.gather(*(why_silent(cluster.topology, cluster.hosts[name], unit) for name, unit in asked))
    return {daemon: silence for daemon, silence in zip(asked, found, strict=True) if silence}


def with_cause(problem: Problem, silences: Mapping[tuple[str, str], Silence]) -> Problem:
    """Return the problem with the reason why its daemon is silent, if one was found."""
    silence = silences.get((problem.host, problem.unit))
    if silence is None:
        return problem
    advice = silence.advice or problem.advice or f"Read its log on {problem.host}: `journalctl -u {problem.unit}`"
    return replace(problem, cause=silence.cause, seen=str(silence), advice=advice)
