"""Support pools that keep two copies on each of two hosts."""

from collections.abc import Iterable
from pathlib import Path

from meshctl.host.base import Host
from meshctl.services.ceph import OSD_TREE, survey
from meshctl.services.ceph.osdmap import buckets
from meshctl.topology import Topology

from .parse import PAIRED, Placement

_ADD_RULE = Path(__file__).with_name("paired_rule.sh").read_text()

OSD_TIMEOUT = 600.0
"""Seconds to wait for the `ceph_osd` role, which runs at the same time, to create the OSDs of a third host."""


async def create_rules(host: Host, missing: Iterable[Placement]) -> None:
    """Create those of the missing CRUSH rules that keep two copies on each host."""
    for one in missing:
        if one.domain == PAIRED:
            argv = ["sh", "-c", _ADD_RULE, "sh", one.rule, one.device_class]
            await host.run(argv, reason="no CRUSH rule keeps two copies on each host")


async def wait_for_osds(topology: Topology, host: Host) -> None:
    """Wait until every host with disks has OSDs, so that a pool does not drop copies before their new place exists."""

    async def missing() -> str:
        (tree,) = await survey(host, OSD_TREE)
        known = tree.read(buckets).values()
        return ", ".join(f"{one.name} has no OSD" for one in topology.nodes if one.disks and one.name not in known)

    await host.until("the OSDs of all hosts", missing, timeout=OSD_TIMEOUT, every=1)
