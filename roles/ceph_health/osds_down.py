"""Diagnose OSDs that are down on running hosts (failed disk or stopped daemon), and disks that SMART warns of."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.alert import Alert
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue, answer_or_error, split
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, read_disks
from meshctl.services.disks.smart import read_smart, smart_findings
from meshctl.topology import Node

from .state import CephState

DEAD_DISK = KnownIssue(
    "dead-disk", "An OSD is down and its disk is missing, broken or empty, so some data has fewer copies."
)
STOPPED_OSD = KnownIssue(
    "stopped-osd", "An OSD is not running although its disk is present, so its copies of the data become outdated."
)

OSD_DOWN_CHECKS = frozenset({"OSD_DOWN", "OSD_HOST_DOWN", "OSD_ROOT_DOWN", "PG_DEGRADED"})
"""The Ceph health checks that are merely consequences of an OSD being down."""


async def down_osds(cluster: Cluster, ceph: CephState) -> tuple[Finding, ...]:
    """Return a diagnosis for each OSD that is down although its host is reachable.

    An OSD on a host with the flag `noup` is down even while it runs, so it does not count as stopped.
    """
    down = {node.name: _down_uuids(node, ceph) for node in cluster.topology.nodes}
    nodes = [node for node in cluster.topology.nodes if down[node.name]]
    seen = await asyncio.gather(*(answer_or_error(_disks(node, cluster.host(node))) for node in nodes))
    return tuple(
        finding
        for node, found in zip(nodes, seen, strict=True)
        if not isinstance(found, HostError)
        for finding in diagnose_osds(node, down[node.name], found, str(cluster.topology.source))
        if finding.issue != STOPPED_OSD.name or ("noup", node.name) not in ceph.osds.flags
    )


def down_alerts(ceph: CephState) -> Iterator[Alert]:
    """Yield an alert for each OSD that is down, even if it has no diagnosis. The observer reports a bypassed one."""
    for osd, host in ceph.osds.hosts.items():
        if osd not in ceph.osds.up and f"osd.{osd}" not in ceph.bypassed:
            yield Alert("osd-down", {"osd": f"osd.{osd}", "host": host or "no host"})


async def smart_warnings(cluster: Cluster) -> tuple[Finding, ...]:
    """Return a diagnosis for each configured disk that SMART reports as failing, hot or worn."""
    results = await cluster.each(lambda node, host: answer_or_error(read_smart(host, [one.path for one in node.disks])))
    findings: list[Finding] = []
    for name, disks in split(results)[0].items():
        for path, disk in disks.items():
            command = _command(cluster.topology.source, name, path)
            replacement = (
                f"{command} takes the disk's OSD out of service. Run it while the other copies of the data are still "
                "intact. Then swap the disk and run the command again."
            )
            findings += smart_findings(name, path, disk, replacement=replacement, remedy=command)
    return tuple(findings)


def _command(topology: object, node: str, path: str) -> str:
    return f"`meshctl disk replace {topology} {node}:{path}`"


def _down_uuids(node: Node, ceph: CephState) -> dict[int, str]:
    own = (osd for osd, name in ceph.osds.hosts.items() if name == node.name)
    own = (osd for osd in own if ("noup", f"osd.{osd}") not in ceph.osds.flags)  # Its disk may hang every reader.
    return {osd: ceph.osds.uuids.get(osd, "") for osd in sorted(own) if osd not in ceph.osds.up}


async def _disks(node: Node, host: Host) -> Sequence[DiskFacts]:
    return tuple((await read_disks(host, [disk.path for disk in node.disks])).values())


def diagnose_osds(node: Node, osds: Mapping[int, str], found: Sequence[DiskFacts], topology: str) -> Iterator[Finding]:
    """Yield a diagnosis for each OSD that is down, based on the state of the node's configured disks."""
    for osd, uuid in osds.items():
        home = next((disk for disk in found if uuid in {one.uuid for one in disk.osds}), None)
        if home:
            yield Finding(
                STOPPED_OSD.name,
                node.name,
                f"osd.{osd} on {home.title} is not running",
                bootstrap_first(
                    f"Run `meshctl bootstrap {topology}` to start the OSD. If it stops again, check its disk: "
                    f"`journalctl -u ceph-osd@{osd}`, `smartctl -a {home.path}`"
                ),
                f"systemctl status ceph-osd@{osd}",
                leftover=True,
                unit=f"ceph-osd@{osd}.service",
            ).with_alert("osd-down", osd=f"osd.{osd}", host=node.name)
            continue
        states = "; ".join(f"{disk.path} {_state(disk)}" for disk in found) or "the topology lists no disks"
        place = _likely_disk(osd, found)
        yield Finding(
            DEAD_DISK.name,
            node.name,
            f"osd.{osd} is down and is not on any configured disk: {states}",
            _fix(osd, node, place, topology),
            "ceph osd tree; lsblk",
            remedy=_command(topology, node.name, place.path) if place else "",
        ).with_alert("osd-down", osd=f"osd.{osd}", host=node.name)


def _likely_disk(osd: int, found: Sequence[DiskFacts]) -> DiskFacts | None:
    """Return the configured disk at whose path the OSD most likely ran.

    An empty disk is the first choice, because it is probably the replacement. The next choices are the OSD's old disk,
    if it was taken out of service, and then a disk that is missing.
    """
    verdicts = [(judge_disk(disk, None), disk) for disk in found]
    old = [disk for disk in found if osd in {label.osd for label in disk.osds}]
    empty = [disk for verdict, disk in verdicts if verdict is Verdict.EMPTY]
    lost = [disk for one in (Verdict.MISSING, Verdict.UNUSABLE) for verdict, disk in verdicts if verdict is one]
    return next(iter([*empty, *old, *lost]), None)


def _state(disk: DiskFacts) -> str:
    verdict = judge_disk(disk, None)
    if verdict in {Verdict.MISSING, Verdict.EMPTY}:
        return str(verdict.value)
    return f"has {describe(disk)}" if disk.readable else "can't be read"


def _fix(osd: int, node: Node, place: DiskFacts | None, topology: str) -> str:
    if place is None:
        return (
            "Add the new disk to the topology, then run `meshctl disk replace`. To continue without the OSD, run "
            f"`ceph osd purge {osd} --yes-i-really-mean-it`, once `ceph pg stat` shows all placement groups active. "
            "Then run bootstrap."
        )
    command = _command(topology, node.name, place.path)
    if judge_disk(place, None) is Verdict.EMPTY:
        return f"Run {command} to re-create osd.{osd} on the empty disk."
    return f"Run {command} to identify the failed disk. Replace it with an empty disk, and run the command again."
