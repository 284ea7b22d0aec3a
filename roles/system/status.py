"""Report package versions, pending reboots, slow DNS lookups and the health of the system disks."""

import asyncio
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    Part,
    State,
    Status,
    answer_or_error,
    no_answer,
    split,
)
from meshctl.host.base import Host
from meshctl.services.apt import UNPINNED
from meshctl.services.disks.smart import SMART_ISSUES, read_system_smart, smart_findings
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Topology

SCRIPT = UNPINNED + Path(__file__).with_name("status.sh").read_bytes()
_ARGV = ("sh", "-s")

DNS_STALLS = KnownIssue(
    "dns-stalls", "The name server does not respond, which delays logins, sudo and daemons by several seconds."
)

NIC_HANGS = KnownIssue(
    "nic-hangs", "An Intel NIC has hung under load and was reset, which interrupts its traffic.", advisory=True
)

INCUS_LACKS_FIXES = KnownIssue(
    "incus-lacks-fixes", "Debian's Incus 6.0.4 lacks security fixes that its backport of Incus 7.0 has.", advisory=True
)
_INCUS_WITHOUT_FIXES = "6.0.4"

_TOO_LATE = "124"
_NAMES = {"frr": "FRR", "ovn-central": "OVN", "openvswitch-switch": "OVS", "ceph-mon": "Ceph", "incus": "Incus"}


@dataclass(frozen=True, slots=True)
class HostReport:
    """The versions, uptime and DNS state of one host."""

    versions: Mapping[str, str]
    kernel: str
    kernels: frozenset[str]
    """The installed kernel versions. A container has none."""
    up: float
    """The host's uptime in seconds."""
    required: tuple[str, ...] = ()
    """The packages or settings that requested a reboot."""
    replaced: tuple[str, ...] = ()
    """The running programs that still use libraries that have been replaced."""
    stalls: bool = False
    servers: tuple[str, ...] = field(default=())
    updates: Mapping[str, str] = field(default_factory=dict)
    """The newer versions of the cluster's packages that the host's package lists offer."""
    hung_nics: tuple[str, ...] = ()
    """The NICs for which the e1000e driver has reported a hang since the boot."""

    @property
    def pending(self) -> str:
        """The reason why the host needs a reboot, or "" if no reboot is needed."""
        newest = max(self.kernels, key=_order, default=self.kernel)
        if self.kernel in self.kernels and newest != self.kernel:
            return f"kernel {newest} is installed, but {self.kernel} is running"
        if self.required:
            return f"requested by {', '.join(self.required)}"
        if self.replaced:
            return f"outdated libraries are in use by {', '.join(self.replaced[:4])}"
        return ""


async def condition(cluster: Cluster) -> Condition:
    """Run `status.sh` on every host, and summarize the package versions, pending reboots and DNS delays."""
    results, disk_findings = await asyncio.gather(
        cluster.each(lambda _node, host: answer_or_error(_read_report(host))), _system_disk_warnings(cluster)
    )
    reports, silent = split(results)
    found = condition_from_reports(reports, silent) if reports else no_answer(silent)
    return replace(found, findings=(*found.findings, *disk_findings, *incus_notes(cluster.topology, reports)))


async def _system_disk_warnings(cluster: Cluster) -> list[Finding]:
    """Return a diagnosis for each system disk that SMART reports as failing, hot or worn."""
    results = await cluster.each(lambda _node, host: answer_or_error(read_system_smart(host)))
    findings: list[Finding] = []
    for name, disks in split(results)[0].items():
        replacement = (
            "This is a system disk. Replace it in its RAID array if it has one. Otherwise back up what is in "
            f"the pool {cluster.topology.incus.local_pool}, move the host's instances away, install the system on a "
            f"new disk, and run `meshctl replace {cluster.topology.source} {name}`."
        )
        for path, disk in disks.items():
            findings += smart_findings(name, path, disk, replacement=replacement, remedy="")
    return findings


async def _read_report(host: Host) -> HostReport:
    return parse_output(host.name, ("sh", "status.sh"), answers, (await host.query(_ARGV, stdin=SCRIPT)).stdout)


@parser
def answers(text: str) -> HostReport:
    """Parse the output of `status.sh`."""
    blocks = (block.partition("\n") for block in text.split("\n@@ ")[1:])
    sections = {name: [line for line in lines.splitlines() if line.strip()] for name, _, lines in blocks}
    rows = [line.split() for line in sections["versions"]]
    return HostReport(
        {row[1]: row[2] for row in rows if len(row) == 3 and row[0] == "installed"},  # noqa: PLR2004  (the format)
        sections["kernel"][0],
        frozenset(sections["kernels"]),
        float(sections["uptime"][0].split()[0]),
        tuple(sections["required"][1:] or sections["required"]),
        tuple(sections["replaced"]),
        sections["dns"][0] == _TOO_LATE,
        tuple(line.split()[1] for line in sections["dns"][1:]),
        dict(_pair(line) for line in sections["updates"]),
        tuple(sections.get("hangs", ())),
    )


def _pair(line: str) -> tuple[str, str]:
    package, version = line.split()
    return package, version


def _order(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version))


def condition_from_reports(reports: Mapping[str, HostReport], silent: Mapping[str, Part]) -> Condition:
    """Combine the hosts' reports into one overall status. A pending reboot does not count as a fault."""
    findings = tuple(_stalls(reports))
    mixed = [name for name in _NAMES if len({report.versions.get(name) for report in reports.values()}) > 1]
    pending = [name for name, report in reports.items() if report.pending]
    detail = _versions(reports) + _updates(reports) + (f"; reboot due: {', '.join(pending)}" if pending else "")
    return Condition(
        State.DEGRADED if findings or mixed or silent else State.HEALTHY,
        detail + (f"; DNS is slow on {', '.join(finding.host for finding in findings)}" if findings else ""),
        nodes={**{name: _part(report, mixed) for name, report in reports.items()}, **silent},
        findings=(*findings, *_hangs(reports)),
    )


def _versions(reports: Mapping[str, HostReport]) -> str:
    """Format the version of each component. If hosts differ, list all versions with the most common first."""
    words = []
    for package, name in _NAMES.items():
        seen = Counter(_short(report.versions[package]) for report in reports.values() if package in report.versions)
        if seen:
            words.append(f"{name} {'/'.join(version for version, _ in seen.most_common())}")
    return ", ".join(words) or "no cluster packages are installed"


def _updates(reports: Mapping[str, HostReport]) -> str:
    """Format a note about available updates, which the operator must install.

    The note omits version numbers. A security update changes only the Debian revision, so the old and new upstream
    versions would look identical.
    """
    newer = {package for report in reports.values() for package in report.updates}
    names = ", ".join(name for package, name in _NAMES.items() if package in newer)
    return f"; updates are available for {names}: run `meshctl upgrade`" if names else ""


def _short(version: str) -> str:
    """Return the upstream version without the epoch, the Debian revision and any repack suffix."""
    return re.split(r"[-+~]", version.rpartition(":")[2])[0]


def _part(report: HostReport, mixed: list[str]) -> Part:
    versions = ", ".join(f"{_NAMES[name]} {_short(report.versions.get(name, 'none'))}" for name in mixed)
    details = [
        f"up {_age(report.up)}",
        *([versions] if versions else []),
        *([f"reboot due: {report.pending}"] if report.pending else []),
    ]
    return Part(State.DEGRADED if report.stalls or mixed else State.HEALTHY, ", ".join(details))


def _age(seconds: float) -> str:
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60)):
        if seconds >= size:
            return f"{seconds / size:.0f} {unit}"
    return f"{seconds:.0f} s"


def _stalls(reports: Mapping[str, HostReport]) -> Iterator[Finding]:
    for host, report in reports.items():
        if report.stalls:
            servers = ", ".join(report.servers) or "see /etc/resolv.conf"
            yield Finding(
                DNS_STALLS.name,
                host,
                f"two lookups of a nonexistent name each took more than 1 s; name servers: {servers}",
                "Configure working name servers, or remove all name servers. "
                "Setting `options timeout:1 attempts:1` in /etc/resolv.conf shortens the delay.",
                "time getent ahosts meshctl.invalid; cat /etc/resolv.conf",
            )


def _hangs(reports: Mapping[str, HostReport]) -> Iterator[Finding]:
    for host, report in reports.items():
        for nic in report.hung_nics:
            fix = (
                f"Switching off segmentation offload often helps: `ethtool -K {nic} tso off gso off`. To keep that, "
                "set TCPSegmentationOffload and GenericSegmentationOffload in the NIC's systemd.link file."
            )
            yield NIC_HANGS.on(host, f"the kernel reports a hardware unit hang of {nic}", fix, "dmesg | grep Hang")


def incus_notes(topology: Topology, reports: Mapping[str, HostReport]) -> Iterator[Finding]:
    """Yield a note for each host whose Incus lacks published security fixes."""
    evidence = f"Incus {_INCUS_WITHOUT_FIXES} lacks security fixes against hostile images and tenants"
    upgrade = f"meshctl upgrade {topology.source}"
    fix = (
        f"Move to Incus 7.0, which cannot be undone: set `incus_series: 7.0` in the topology, and run "
        f"`{upgrade} --backports`. On Debian 12, run `{upgrade} --release trixie` first. Until then, use only images "
        "and tenants that you would trust with root on the hosts. See docs/reference/versions.md."
    )
    for host, report in reports.items():
        if _short(report.versions.get("incus", "")) == _INCUS_WITHOUT_FIXES:
            yield INCUS_LACKS_FIXES.on(host, evidence, fix, "dpkg-query -W incus")


STATUS = Status(condition=condition, known_issues=(DNS_STALLS, NIC_HANGS, INCUS_LACKS_FIXES, *SMART_ISSUES))
