"""The topology sections for Ceph and its disks."""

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
    """A disk for Ceph OSDs. A disk without other settings can be written as just its path."""

    path: DiskPath = Field(description="The path of the device, preferably under `/dev/disk/by-id`.")
    mode: Literal["auto", "lvm", "raw"] = Field(
        "auto",
        description="The ceph-volume mode. `auto` selects `lvm` if the host has the device mapper, and `raw` "
        "otherwise.",
    )
    device_class: Literal["auto", "hdd", "ssd", "nvme"] = Field(
        "auto", description="The CRUSH device class. With `auto`, Ceph detects the class."
    )
    primary_affinity: Affinity | None = Field(
        None,
        description="The preference for this disk as the primary OSD, which serves reads, from 0 (lowest) to 1 "
        "(highest).",
    )
    db: DiskPath | None = Field(
        None, description="An empty partition on a faster device for the OSD's database (RocksDB)."
    )
    encrypted: bool = Field(
        False,
        description="Whether the disk is encrypted with dm-crypt. The Ceph monitors store the keys. Requires the "
        "device mapper.",
    )
    osds: int = Field(
        1,
        ge=1,
        le=8,
        description="The number of OSDs on the disk, for fast NVMe drives. More than one requires the device mapper.",
    )
    vm: Address | None = Field(
        None,
        description="Runs the disk's OSD in a virtual machine with this address. Requires KVM. An NVMe drive with a "
        "path like `/dev/disk/by-path/pci-…-nvme-1` is passed through as a PCI device, which also requires an "
        "IOMMU.",
    )

    @property
    def pci(self) -> str:
        """The PCI address in a path like `/dev/disk/by-path/pci-0000:03:00.0-nvme-1`, or "" for other paths."""
        found = re.fullmatch(r"/dev/disk/by-path/pci-([0-9a-f]{4}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7])-nvme-1", self.path)
        return found[1] if found else ""

    @property
    def needs_lvm(self) -> bool:
        """Whether the disk's settings require LVM."""
        return self.encrypted or self.osds > 1


class ClassSection(Section):
    """The settings for all OSDs of a device class."""

    primary_affinity: Affinity | None = Field(
        None,
        description="The preference for OSDs of this class as the primary OSD, which serves reads, from 0 (lowest) "
        "to 1 (highest).",
    )


class CephPoolSection(Section):
    """A Ceph pool. Settings that are not configured here keep the value that Ceph or the administrator chose."""

    device_class: DeviceClass | None = Field(
        None, alias="class", description="Restricts the pool to disks of this device class. Default: all disks."
    )
    failure_domain: Literal["host", "osd"] | None = Field(
        None,
        description="Whether replicas are placed on different hosts or only on different OSDs. Default: `host`. "
        "On a single host it is `osd`, until each replica can have a host of its own.",
    )
    replicas: int | None = Field(
        None,
        ge=1,
        le=10,
        description="The number of replicas. Default: `ceph.replicas` if set, otherwise the number of failure "
        "domains with suitable disks, up to 3. Two hosts with a witness and two disks each get 4.",
    )
    min_size: int | None = Field(
        None,
        ge=1,
        le=10,
        description="The number of replicas that must be available for writes. Default: half of the replicas, "
        "rounded up.",
    )
    quota: Quota | None = Field(
        None, description="The maximum amount of data in the pool, such as `500GiB`. `none` removes the quota."
    )
    bulk: bool | None = Field(
        None,
        description="Whether the pool starts with as many placement groups as it will need when it is full. "
        "Default: true if hosts "
        "have several disks.",
    )


class FilesystemPoolSection(CephPoolSection):
    """The metadata pool or the data pool of a CephFS file system."""

    pool: Name | None = Field(
        None, description="The name of the pool. Default: `cephfs.NAME.meta` or `cephfs.NAME.data`."
    )


class FilesystemSection(Section):
    """A CephFS file system. Every voter except a witness runs a metadata server."""

    metadata: FilesystemPoolSection = Field(
        default_factory=FilesystemPoolSection,
        description="The pool for file names, sizes and permissions. Fast disks are recommended.",
    )
    data: FilesystemPoolSection = Field(
        default_factory=FilesystemPoolSection, description="The pool for file contents."
    )
    snapshots: bool = Field(True, description="Whether new snapshots can be created with `mkdir .snap/NAME`.")


class GatewaySection(Section):
    """S3 object storage, provided by the RADOS Gateway."""

    port: Port = Field(7480, description="The port on which each gateway listens, on all addresses of its host.")
    tls: bool | None = Field(
        None,
        description="Whether the gateways use HTTPS. Default: new gateways do, and existing ones stay as they are.",
    )
    names: list[AddressOrName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The DNS names or addresses through which clients reach the gateways. With `tls`, they are added "
        "to the certificates.",
    )
    nodes: list[NodeName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The hosts that run a gateway. Default: all hosts except a witness.",
    )
    users: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The S3 users to create. `meshctl access --s3 NAME` prints a user's keys.",
    )
    metadata: CephPoolSection = Field(
        default_factory=CephPoolSection,
        description="The pools for users and bucket indexes. Fast disks are recommended.",
    )
    data: CephPoolSection = Field(default_factory=CephPoolSection, description="The pool for object data.")

    def on(self, node: str) -> bool:
        """Return whether `nodes` allows a gateway on a host. `runs_gateway` also takes witnesses into account."""
        return not self.nodes or node in self.nodes

    @property
    def scheme(self) -> str:
        """The scheme of the gateways' URLs. Without `tls`, it is that of new gateways."""
        return "http" if self.tls is False else "https"

    def endpoint(self, name: str) -> str:
        """Return the URL of the gateway at a DNS name or address."""
        return f"{self.scheme}://{f'[{name}]' if ':' in name else name}:{self.port}"


class Ceph(Section):
    """The settings of Ceph's daemons and pools. See docs/how-to/storage.md."""

    pool: Name = Field(
        "incus", description="The name of the default RBD pool for Incus. To configure this pool, list it in `pools`."
    )
    pools: dict[Name, CephPoolSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Additional RBD pools and the settings of the default pool, by name.",
    )
    classes: dict[DeviceClass, ClassSection] = Field(default_factory=dict, description="Settings by device class.")
    filesystems: dict[Name, FilesystemSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="CephFS file systems, by name. Several hosts can mount them at the same time.",
    )
    gateway: GatewaySection | None = Field(None, description="Enables S3 object storage.")
    replicas: int | None = Field(
        None,
        ge=1,
        le=10,
        description="The number of replicas. Default: 3, or fewer if the cluster is created with fewer hosts with "
        "disks, or as a single host with fewer disks. Two hosts with a witness and two disks each get 4.",
    )
    osd_memory_target: Annotated[int, Field(ge=939524096), SIZED] | None = Field(
        None,
        description="The memory target of each OSD, such as `2GiB`. Default: a fifth of the host's memory divided "
        "among its OSDs, raised to 2 GiB if the host has enough memory.",
    )
    encryption: bool | None = Field(
        None,
        description="Whether all traffic between Ceph daemons and clients is encrypted, and not only checksummed. "
        "Default: true with `segment`, and otherwise false.",
    )
    fast_failover: bool = Field(
        True,
        description="Whether a lost host's OSDs are marked down as soon as routing has lost the host. `false` restores "
        "Ceph's own timers, with which all instances wait about 30 s. See docs/explanation/healing.md.",
    )
    bypass_disks: bool = Field(
        True,
        description="Whether an OSD is kept down while its disk hangs or is far slower than the others. It returns by "
        "itself. With `false`, the disk is only reported. See docs/explanation/half-dead.md.",
    )
    local_reads: bool = Field(
        False,
        description="Whether instances read from the copy on their own host instead of from the primary OSD. "
        "See docs/how-to/storage.md.",
    )
    scrub: Hours | None = Field(
        None,
        description="The hours during which Ceph scrubs (compares replicas), such as `22:00-06:00`. Default: any time.",
    )
