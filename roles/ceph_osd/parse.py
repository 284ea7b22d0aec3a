"""Parse Ceph's output about OSDs, and the memory size of hosts."""

import json
from dataclasses import dataclass, field

from meshctl.services.ceph.osdmap import Osd
from meshctl.services.parsing import parser


@dataclass(frozen=True, slots=True)
class ClusterOsds:
    """The cluster's fsid, its OSDs by UUID, and the OSD memory target of each host."""

    fsid: str = ""
    osds: dict[str, Osd] = field(default_factory=dict)
    hosts: dict[int, str] = field(default_factory=dict)
    """The host of each OSD, by OSD ID."""
    targets: dict[str, str] = field(default_factory=dict)
    destroyed: frozenset[int] = frozenset()
    """The IDs of destroyed OSDs, which are reserved for replacement disks."""


@dataclass(frozen=True, slots=True)
class Places:
    """The device class, weight and primary affinity of each OSD in CRUSH.

    `strays` holds the OSDs that are listed under the wrong host.
    """

    classes: dict[int, str] = field(default_factory=dict)
    weights: dict[int, float] = field(default_factory=dict)
    strays: dict[int, str] = field(default_factory=dict)
    affinities: dict[int, float] = field(default_factory=dict)

    def prefers(self, osd: int, share: float) -> bool:
        """Return whether the OSD's primary affinity equals `share`.

        The comparison is approximate, because Ceph rounds the value to a multiple of 1/65536. A new OSD has the default
        affinity of 1.
        """
        return abs(self.affinities.get(osd, 1) - share) < 0.001  # noqa: PLR2004  (the docstring says why)


@parser
def fsid(osd_dump: str) -> str:
    """Return the cluster's fsid from `ceph osd dump`."""
    return str(json.loads(osd_dump)["fsid"])


@parser
def memory_targets(config_dump: str) -> dict[str, str]:
    """Return the `osd_memory_target` of each host, from `ceph config dump`."""
    return {
        line["mask"].removeprefix("host:"): line["value"]
        for line in json.loads(config_dump)
        if line["name"] == "osd_memory_target" and line["section"] == "osd" and line["mask"].startswith("host:")
    }


@parser
def weights(osd_tree: str) -> dict[int, float]:
    """Return the CRUSH weight of each OSD from `ceph osd tree`. By default, the weight is the size in TiB."""
    return {node["id"]: node["crush_weight"] for node in json.loads(osd_tree)["nodes"] if node["id"] >= 0}


@parser
def places(osd_tree: str) -> Places:
    """Return the device class, weight and primary affinity of each OSD, from `ceph osd tree`."""
    osds = {node["id"]: node for node in json.loads(osd_tree)["nodes"] if node["id"] >= 0}
    return Places(
        {osd: one.get("device_class", "") for osd, one in osds.items()},
        {osd: one["crush_weight"] for osd, one in osds.items()},
        affinities={osd: one["primary_affinity"] for osd, one in osds.items()},
    )


@dataclass(frozen=True, slots=True)
class FormerDisk:
    """The disk on which an OSD last started, as Ceph recorded it at that time.

    `id` consists of the disk's vendor, model and serial number.
    """

    id: str = ""
    slot: str = ""
    """The port that the disk was attached to, as a name in /dev/disk/by-path."""
    name: str = ""
    """The kernel's name for the disk, for example "sdb"."""
    size: int = 0

    def __str__(self) -> str:
        slot = f" in slot {self.slot}" if self.slot else ""
        size = f" ({self.size / 1e9:.1f} GB)" if self.size else ""
        return f"{self.id or 'a disk of unknown model'}{size}{slot}"

    def was_at(self, path: str) -> bool:
        """Return whether a configured path refers to this disk or to its slot."""
        last, serial = path.rsplit("/", 1)[-1], self.id.rsplit("_", 1)[-1]
        return last in {self.name, self.slot} or (serial != "" and serial in last)


@parser
def former_disks(osd_metadata: str) -> dict[int, FormerDisk]:
    """Return the disk on which each OSD last ran, from `ceph osd metadata`. OSDs that never ran are omitted."""
    return {osd["id"]: _former(osd) for osd in json.loads(osd_metadata) if osd.get("devices")}


def _former(osd: dict[str, str]) -> FormerDisk:
    name = osd["devices"].split(",")[0]
    ids, slots = (_by_name(osd.get(key, "")) for key in ("device_ids", "device_paths"))
    slot = slots.get(name, "").removeprefix("/dev/disk/by-path/")
    return FormerDisk(ids.get(name, ""), slot, name, int(osd.get("bluestore_bdev_size", 0)))


def _by_name(pairs: str) -> dict[str, str]:
    """Parse a list such as `sdb=ATA_X_123,sdc=ATA_Y_456` into a dictionary."""
    return dict(pair.split("=", 1) for pair in pairs.split(",") if "=" in pair)
