"""Recognise what an interrupted `ceph-volume prepare` of this cluster has left in LVM and in the OSD map.

ceph-volume registers the OSD, creates a volume group and a logical volume, and only then writes the tags that name the
cluster. Each of these gets a random UUID, or a name with one. meshctl makes all those UUIDs end with a mark for the
disk and the cluster, so its own leftovers can be told from anybody else's before they have tags.
"""

import hashlib
import re

from .facts import DiskFacts

_UUID = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_DISK_DIGITS, _CLUSTER_DIGITS = 7, 8
"""The lengths of the mark's parts. A UUID of version 4 ends with 15 random hexadecimal digits."""


def uuid_mark(fsid: str, node: str, path: str) -> str:
    """Return the last digits of the UUIDs that are created for a disk: a hash of the disk, and the start of the fsid.

    >>> uuid_mark("25ba3556-bf5f-43b4-8b83-afb67ec1f63b", "node1", "/dev/sdb")
    '0e6feb025ba3556'
    """
    return hashlib.sha256(f"{node}:{path}".encode()).hexdigest()[:_DISK_DIGITS] + fsid[:_CLUSTER_DIGITS]


def has_mark(uuid: str, mark: str) -> bool:
    """Return whether the UUID ends with the digits of the mark."""
    return uuid.replace("-", "").endswith(mark)


def untagged_volumes(disk: DiskFacts, fsid: str | None, kind: str) -> dict[str, str] | None:
    """Return the logical volumes that ceph-volume has created on the disk for this cluster, but has not tagged.

    `kind` is "block" for an OSD's disk, and "db" for its database device. The result maps `GROUP/VOLUME` to the UUID in
    the volume's name. It is empty if the volume group has no such volume.

    The result is None unless all these conditions hold, and the disk must then not be erased as a leftover:

    * The disk is the only physical volume of a group whose name has this cluster's mark.
    * Every logical volume either has the tags of an OSD's data volume, or has a name with this cluster's mark.
    * No volume without those tags has contents. ceph-volume writes to a volume only after it has tagged it.
    """
    if fsid is None or disk.physical_volumes != 1 or disk.mounts or disk.databases:
        return None
    (group,) = disk.volume_groups or ("",)
    if _marked_uuid(group, "ceph", fsid) is None:
        return None
    volumes = {}
    for name in disk.other_volumes:
        uuid = _marked_uuid(name, f"osd-{kind}", fsid)
        if uuid is None or _has_contents(disk, name):
            return None
        volumes[f"{group}/{name}"] = uuid
    return volumes


def _marked_uuid(name: str, prefix: str, fsid: str) -> str | None:
    """Return the UUID in a name of the form PREFIX-UUID if it has the cluster's mark, and None otherwise."""
    match = re.fullmatch(f"{prefix}-({_UUID})", name)
    return match[1] if match and has_mark(match[1], fsid[:_CLUSTER_DIGITS]) else None


def _has_contents(disk: DiskFacts, volume: str) -> bool:
    """Return whether lsblk shows a format on the logical volume. The device mapper doubles the hyphens of a name."""
    return any(part.holds for part in disk.parts if part.name.endswith(volume.replace("-", "--")))
