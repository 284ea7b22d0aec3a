"""Reject topology changes to disk settings that are fixed once the disk's OSD has been created."""

import errno
import json
from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, ask, osd_outage, survey
from meshctl.services.ceph.osdmap import addresses
from meshctl.services.disks import read_disks
from meshctl.topology import Disk, Node

_FIXED = ("mode", "db", "encrypted", "osds")


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each disk whose changed settings cannot be applied. Disks named with --wipe are skipped."""
    before = [(node.name, disk) for old in cluster.earlier for node in old.nodes for disk in node.osd_disks]
    for node in cluster.topology.nodes:
        if node.witness and (refusal := await _witness_refusal(cluster, node)):
            yield refusal
        disks = {disk.path: disk for disk in node.osd_disks if disk.path not in cluster.wiped(node)}
        for old in (one for name, one in before if name == node.name and disks.get(one.path, one) != one):
            if refusal := await _refusal(cluster, node, old, disks[old.path]):
                yield refusal


async def _witness_refusal(cluster: Cluster, node: Node) -> RefusedError | None:
    if not await osd_outage.osds_of(node, cluster.leader, cluster):
        return None
    advice = (
        f"Undo the edit, and run `meshctl disk remove {cluster.topology.source} {node.name}:DISK` for each disk. "
        "If only two hosts with disks will remain, first set `ceph: {replicas: 2}` and run bootstrap."
    )
    return RefusedError(node.name, "this host still has OSDs, so it cannot become a witness", advice=advice)


async def _refusal(cluster: Cluster, node: Node, old: Disk, new: Disk) -> RefusedError | None:
    host, place = cluster.host(node), f"{node.name}:{new.path}"
    if old.vm != new.vm and await _runs_as_before(host, old, new):
        where = f"in the virtual machine {old.vm}" if old.vm else "on the host"
        advice = "Undo the edit of `vm`. This setting can be changed only for a disk without an OSD."
        return RefusedError(node.name, f"the OSD on {new.path} runs {where}, and cannot move", advice=advice)
    edited = [key for key in _FIXED if getattr(old, key) != getattr(new, key)]
    if edited and (keys := await _mismatched_keys(host, new, edited)):
        values = ", ".join(f"{key}: {json.dumps(getattr(old, key))}" for key in keys)
        replace = f"meshctl disk replace {cluster.topology.source} {place}"
        return RefusedError(
            node.name,
            f"the OSD on {new.path} was created with {values}, which cannot be changed",
            advice=f"Undo the edit, or re-create the OSD and let Ceph refill it from the other copies. "
            "Re-create only one disk at a time: "
            f"`{replace} --working --wipe {place}`.",
        )
    return None


async def _runs_as_before(host: Host, old: Disk, new: Disk) -> bool:
    (dump,) = await survey(host, OSD_DUMP)
    used = dump.read(addresses).values()
    if old.vm:
        return str(old.vm) in used
    return str(new.vm) not in used and bool((await read_disks(host, [old.path]))[old.path].osds)


async def _mismatched_keys(host: Host, disk: Disk, edited: list[str]) -> list[str]:
    """Return the edited keys whose new values do not match the OSDs on the disk."""
    found = await read_disks(host, [disk.path, *([disk.db] if disk.db else [])])
    labels = [one for one in found[disk.path].osds if one.finished and one.osd is not None]
    if not labels:
        return []
    key = f"dm-crypt/osd/{labels[0].uuid}/luks"
    commands = {"prefix": "osd metadata", "id": labels[0].osd}, {"prefix": "config-key exists", "key": key}
    metadata, encrypted = await ask(host, *commands, ok=(0, -errno.ENOENT))
    if metadata.status:  # the OSD has never run, or was taken out of service
        return []
    separate = metadata.read(lambda output: json.loads(output).get("bluefs_dedicated_db") == "1")
    databases = [*found[disk.db].osds, *found[disk.db].databases.values()] if disk.db else []
    met = {
        "mode": disk.mode in {"auto", "lvm" if labels[0].lvm else "raw"},
        "db": any(one.uuid == labels[0].uuid for one in databases) if disk.db else not separate,
        "encrypted": disk.encrypted == (encrypted.status == 0),
        "osds": disk.osds == len(labels),
    }
    return [key for key in edited if not met[key]]


EDITS = Edits(refusals=refusals)
