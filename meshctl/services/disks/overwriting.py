"""Name the disks that a bootstrap would overwrite, before the operator confirms."""

import asyncio
from collections.abc import Callable, Iterable, Mapping

from meshctl.host.base import Host
from meshctl.topology import Disk, Node, Topology

from .facts import read_disks
from .verdict import Verdict, judge_disk

Purposes = Mapping[tuple[str, str], str]
"""What each disk is for, keyed by node name and path."""


def ceph_purposes(topology: Topology, disks_of: Callable[[Node], Iterable[Disk]]) -> Purposes:
    """Return the purposes of the selected OSD disks and of their database partitions."""
    return {
        (node.name, path): purpose
        for node in topology.nodes
        for disk in disks_of(node)
        for path, purpose in ((disk.path, "Ceph"), (disk.db, "a Ceph database"))
        if path
    }


async def overwritten_disks(hosts: Mapping[str, Host], purposes: Purposes) -> list[str]:
    """Return a sentence for each disk that is still empty. A disk that holds anything is in use, refused or wiped."""
    found = await asyncio.gather(
        *(read_disks(host, [path for owner, path in purposes if owner == name]) for name, host in hosts.items())
    )
    return [
        f"{name}: {disk.title} will be overwritten for {purposes[name, path]}"
        for name, disks in zip(hosts, found, strict=True)
        for path, disk in disks.items()
        if judge_disk(disk, None) is Verdict.EMPTY
    ]
