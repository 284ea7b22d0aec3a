"""Turn the faults in the hosts' records into findings with advice, with the lowest cause first."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from meshctl.agent.observer import daemons, files, guests, networks, osds, system_disk, uplink, writes
from meshctl.agent.observer.record import FILE, UNIT, Fault, ObserverRecord
from meshctl.contract.advice import BootstrapFirst, bootstrap_first
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.host.wait import listed
from meshctl.services.observations import Observation
from meshctl.topology import Topology

from . import remedies

SILENT = "observer-silent"
_REPLACE_DISK = "To replace the disk, run `meshctl disk replace {source} {host}:{path}`."

_ISSUES = {
    system_disk.FAILED: (
        "A host cannot write to its system disk, so its daemons fail one after another.",
        (
            "{switch_off} Then check the disk and its file system. If the disk is lost, install a new system and run "
            "`meshctl replace {source} {host}`."
        ),
    ),
    system_disk.FULL: (
        "A host's system disk is full, so its daemons fail one after another.",
        (
            "Free some space, for example with `journalctl --vacuum-size=100M; apt-get clean`. Then run "
            "`meshctl bootstrap {source}`."
        ),
    ),
    osds.STALLING: (
        "A disk hangs or is far slower than the others, and could not be bypassed, so instances wait for it.",
        "To take the disk out of service if Ceph can do without it, run "
        "`ceph osd ok-to-stop {osd} && ceph osd add-noup {osd} && ceph osd down {osd}`. " + _REPLACE_DISK,
    ),
    osds.BYPASSED: (
        "A disk hung or was far slower than the others, so its OSD is kept down and some data has fewer copies.",
        "The disk returns by itself when its delay is over and it answers well. Until then, some data lacks a copy, "
        "and maintenance is refused. If another host fails after hours of this, instances freeze until Ceph has "
        "copied all changes to this disk. If the disk is bypassed often, check it and its cable. To return it to "
        "service now, run `ceph osd rm-noup {osd}`. " + _REPLACE_DISK,
    ),
    uplink.SILENT: (
        "A host's uplink has a carrier but passes no traffic, so the host has given up the gateway.",
        (
            "Check the cable and the switch port. If the NIC hangs, run `meshctl evacuate {source} {host}`, reboot the "
            "host, and run `meshctl restore {source} {host}`."
        ),
    ),
    uplink.ROUTER_SILENT: (
        "The uplink's router answers no host, so instances are cut off from other networks.",
        "Check the router, and the switch between it and the hosts.",
    ),
    files.MISSING: (
        "A configuration file is missing, so its daemon fails or has wrong settings after its next start.",
        "Run `meshctl bootstrap {source} --only {role}`.{reread}",
    ),
    daemons.HUNG: ("A daemon runs, but does not answer.", "{ladder}"),
    daemons.FAILED: ("A service has failed, or exits whenever it is started.", "{ladder}"),
    SILENT: ("A host's observer publishes no record, so the state of its instances is unknown.", "{ladder}"),
    networks.INCOMPLETE: (
        "OVN lacks a router or a forward that Incus has, so instances cannot be reached through it.",
        bootstrap_first("Run `meshctl bootstrap {source}`, which makes Incus create it again."),
    ),
    networks.CONFLICT: (
        "Another device uses the uplink address of a router or a forward, and receives its traffic.",
        "Give that device another address, and keep {part} out of the range of your DHCP server.",
    ),
    guests.READ_ONLY: (
        "A file system of a running instance has become read-only after an error.",
        "Run `meshctl instance restart {source} {part}`, which checks the file system.",
    ),
    guests.DISCONNECTED: (
        "A running instance has no port in Open vSwitch, so it is cut off from its OVN network.",
        "When OVN is healthy, run `{restart}`.",
    ),
    writes.STALLED: (
        "A host's test write to Ceph has failed, so its instances cannot write either.",
        "Fix the other faults in this report. If there are none, run `meshctl bootstrap {source}`.",
    ),
}
"""The summary and the advice of each issue. An issue can cause only those below it."""

LAGGING = KnownIssue(
    "disk-lagging", "A disk is far slower than the others, but stays in service, so writes wait for it.", advisory=True
)
KNOWN = (*(KnownIssue(name, summary) for name, (summary, _) in _ISSUES.items()), LAGGING)
BESIDE_MAINTENANCE = frozenset({guests.READ_ONLY, guests.DISCONNECTED, networks.INCOMPLETE, networks.CONFLICT})
"""The issues that do not fail the observer's gate, because they may concern a single tenant."""

_ROOT_CAUSES = frozenset({system_disk.FAILED, osds.STALLING, files.MISSING, daemons.HUNG})
_LOWEST_UNITS = ("frr", "ovs", "ceph-osd")
"""The units whose failure causes other findings, and is explained by none."""
_SEEN_BY_ALL = frozenset({uplink.ROUTER_SILENT, networks.INCOMPLETE, networks.CONFLICT, writes.STALLED})
_NO_RECORD = Fault(SILENT, "meshctl-observer", "meshctl-observer has published no current record", {"unit": UNIT})


def findings(topology: Topology, seen: Mapping[str, Observation]) -> list[Finding]:
    """Return a finding for each faulty part. A part that several hosts see is listed once."""
    found: dict[tuple[str, str, str], Finding] = {}
    for host, one in seen.items():
        if not one.record and not one.installed:
            continue
        for fault in _causes(one.record) if one.record else [_NO_RECORD]:
            key = (fault.issue, fault.part, "" if fault.issue in _SEEN_BY_ALL else host)
            found.setdefault(key, _finding(topology, host, fault))
    order = {name: place for place, name in enumerate(_ISSUES)}
    return sorted(found.values(), key=lambda one: order.get(one.issue, len(order)))


def notes(seen: Mapping[str, ObserverRecord]) -> Iterator[Finding]:
    """Yield a note for each slow disk whose copy is kept."""
    advice = (
        "The disk stays in service, because its copy protects your data. Desktop SSDs often slow down under synced "
        "writes. For more speed, replace it with one that has power-loss protection."
    )
    for host, record in seen.items():
        for evidence in record.figures.get(osds.SLOW_DISKS, ()):
            yield LAGGING.on(host, evidence, advice, "ceph osd perf")


def _causes(record: ObserverRecord) -> Iterator[Fault]:
    for fault in record.faults:
        if fault.issue == uplink.SILENT and (names := record.figures.get("in_lan")):
            yield replace(
                fault, evidence=f"{fault.evidence}. These instances in the LAN may be cut off: {listed(names)}"
            )
        elif fault.issue not in {daemons.HUNG, daemons.FAILED} or not record.has(system_disk.FAILED):
            yield fault


def _finding(topology: Topology, host: str, fault: Fault) -> Finding:
    _, advice = _ISSUES.get(fault.issue, ("", "Install the version of meshctl that has built this cluster."))
    unit = fault.details.get("unit")
    fix = advice.format(
        source=topology.source,
        host=host,
        part=fault.part,
        switch_off=remedies.switch_off(topology, host),
        ladder=remedies.ladder(topology, host, unit) if unit else "",
        reread=remedies.reread(host, fault.details.get("reader", "")),
        **fault.details,
    )
    if isinstance(advice, BootstrapFirst):
        fix = bootstrap_first(fix)
    command = f"journalctl -u {unit}" if unit and fault.issue != daemons.HUNG else f"cat {FILE}"
    root_cause = fault.issue in _ROOT_CAUSES or (unit or "").startswith(_LOWEST_UNITS)
    failed_unit = unit if unit and fault.issue == daemons.FAILED else ""
    return Finding(fault.issue, host, fault.evidence, fix, command, root_cause=root_cause, unit=failed_unit)
