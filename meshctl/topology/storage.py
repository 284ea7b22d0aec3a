"""What the topology file says about Ceph and its disks."""

import re
from typing import Annotated, Literal

from pydantic import Field

from meshctl.topology.section import Section
from meshctl.topology.values import (
    MOST_ENTRIES,
    SIZED,
    Address,
    AddressOrName,
    DiskPath,
    Hours,
    Name,
    NodeName,
    Port,
    Quota,
)

DeviceClass = Literal["hdd", "ssd", "nvme"]
Affinity = Annotated[float, Field(ge=0, le=1)]


class Disk(Section):
    """A disk that becomes one OSD."""

    path: DiskPath = Field(description="Device, preferably under /dev/disk/by-id.")
    mode: Literal["auto", "lvm", "raw"] = Field(
        "auto",
        description="How ceph-volume uses it; auto: LVM where the host has the device mapper, raw elsewhere.",
    )
    device_class: Literal["auto", "hdd", "ssd", "nvme"] = Field(
        "auto", description="CRUSH device class; auto: Ceph decides."
    )
    primary_affinity: Affinity | None = Field(
        None, description="How often reads of data that other disks have, too, are answered by it: 1 always, 0 never."
    )
    db: DiskPath | None = Field(
        None, description="Partition on a faster device for the OSD's database (RocksDB); must be empty."
    )
    encrypted: bool = Field(False, description="By dm-crypt, with the keys in the monitors. Needs the device mapper.")
    osds: int = Field(1, ge=1, le=8, description="OSDs that share it, for fast NVMes. Needs the device mapper.")
    vm: Address | None = Field(
        None,
        description="Address of a virtual machine that gets the disk and runs its OSD. Needs KVM. An NVMe that is "
        "named /dev/disk/by-path/pci-…-nvme-1 is passed through as a PCI device, which also needs an IOMMU.",
    )

    @property
    def pci(self) -> str:
        """Where an NVMe is plugged in, as its path has it: `/dev/disk/by-path/pci-0000:03:00.0-nvme-1`; else ""."""
        found = re.fullmatch(r"/dev/disk/by-path/pci-([0-9a-f]{4}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7])-nvme-1", self.path)
        return found[1] if found else ""

    @property
    def needs_lvm(self) -> bool:
        """Whether it can't be used without logical volumes."""
        return self.encrypted or self.osds > 1


class ClassSection(Section):
    """What all OSDs of a device class have in common."""

    primary_affinity: Affinity | None = Field(
        None,
        description="How often its OSDs answer reads of data that others have, too: 1 always, 0 never.",
    )


class CephPoolSection(Section):
    """A pool of Ceph. What isn't stated is Ceph's or its owner's choice, and stays as it is."""

    device_class: DeviceClass | None = Field(
        None, alias="class", description="Only disks of this device class; default: any."
    )
    failure_domain: Literal["host", "osd"] | None = Field(
        None, description="No two copies on the same; osd: for a single host with several disks. Default: host."
    )
    replicas: int | None = Field(
        None, ge=1, le=10, description="Copies; default: ceph.replicas, else 3, or as many hosts as have such disks."
    )
    min_size: int | None = Field(
        None, ge=1, le=10, description="Copies that must be there for writes; default: more than half."
    )
    quota: Quota | None = Field(None, description="Most bytes that may be stored in it (`500GiB`); `none` removes it.")
    bulk: bool | None = Field(
        None, description="Placement groups for a full pool from the start; default: where hosts have several disks."
    )


class FilesystemPoolSection(CephPoolSection):
    """One of the two pools of a file system."""

    pool: Name | None = Field(None, description="Its name, where it isn't `cephfs.NAME.meta` or `cephfs.NAME.data`.")


class FilesystemSection(Section):
    """A CephFS, with a metadata server on every host."""

    metadata: FilesystemPoolSection = Field(
        default_factory=FilesystemPoolSection,
        description="Names, sizes and rights of files: best on fast disks.",
    )
    data: FilesystemPoolSection = Field(default_factory=FilesystemPoolSection, description="What is in the files.")
    snapshots: bool = Field(True, description="Whether new snapshots may be made (`mkdir .snap/NAME`).")


class GatewaySection(Section):
    """Object storage over S3 (RADOS Gateway), on every host."""

    port: Port = Field(7480, description="Where each gateway listens, on all addresses of its host.")
    tls: bool = Field(False, description="HTTPS with the host's certificate, from the cluster's own CA.")
    names: list[AddressOrName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="DNS names or addresses by which clients reach any of the gateways. With `tls`, the certificates "
        "have them.",
    )
    nodes: list[NodeName] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="Hosts with a gateway; default: all."
    )
    users: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Users with keys of their own, which `meshctl access --s3 NAME` prints.",
    )
    metadata: CephPoolSection = Field(
        default_factory=CephPoolSection, description="Users, and what is in which bucket: best on fast disks."
    )
    data: CephPoolSection = Field(default_factory=CephPoolSection, description="The objects.")

    def on(self, node: str) -> bool:
        """Whether a host has a gateway."""
        return not self.nodes or node in self.nodes

    def endpoint(self, name: str) -> str:
        """Return the URL of the gateway at a DNS name or address."""
        return f"{'https' if self.tls else 'http'}://{f'[{name}]' if ':' in name else name}:{self.port}"


class Ceph(Section):
    """Ceph's daemons and pools."""

    pool: Name = Field("incus", description="RBD pool for Incus; `pools` may have its settings.")
    pools: dict[Name, CephPoolSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="More RBD pools, and settings of `pool`."
    )
    classes: dict[DeviceClass, ClassSection] = Field(default_factory=dict, description="Settings by device class.")
    filesystems: dict[Name, FilesystemSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="CephFS: files that many hosts share."
    )
    gateway: GatewaySection | None = Field(None, description="Object storage (S3); default: none.")
    replicas: int | None = Field(
        None, ge=1, le=10, description="Copies; default: 3, or at the founding the number of nodes with disks if fewer."
    )
    osd_memory_target: Annotated[int, Field(ge=939524096), SIZED] | None = Field(
        None,
        description="Memory of an OSD, `2GiB`; default: its share of a fifth of the host's, 2 GiB if there is room.",
    )
    encryption: bool | None = Field(
        None, description="Whether all that daemons and clients send each other is encrypted; default: only checked."
    )
    scrub: Hours | None = Field(
        None, description="Hours in which Ceph compares copies, `22:00-06:00`; default: at any time."
    )
