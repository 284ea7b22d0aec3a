"""The `incus.instances` section, which describes containers and virtual machines."""

from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Annotated, Literal

from pydantic import Field

from meshctl.topology.section import Section, short_form
from meshctl.topology.values import (
    MOST_ENTRIES,
    Address,
    Address6,
    EitherAddress,
    ImageName,
    LocalPath,
    Mac,
    Name,
    NicName,
    NodeName,
    Port,
    ProjectName,
    SettingName,
    SettingValue,
    Size,
)

ROOT = "root"
"""The name of an instance's system disk."""
ISO = "iso"
"""The name of the device with the ISO file."""
USER_DATA, NETWORK_CONFIG = "cloud-init.user-data", "cloud-init.network-config"
FIRST_PRIORITY = 1000
"""The boot priority of the virtual machines that run OSDs. All other instances start after them."""


VOLUME_OPTIONS = ("snapshots.schedule", "snapshots.expiry", "snapshots.pattern")
"""The options that the `config` of an additional disk may set on its volume."""


class InstanceDisk(Section):
    """A disk of an instance. A size can be written instead of this section."""

    size: Size | None = Field(None, description="The size, such as `20GiB`. Default: that of the profile or pool.")
    pool: Name | None = Field(
        None,
        description="The storage pool. Default: that of the profiles for `root`. For other disks, the project's first "
        "pool, or else `incus.remote_pool`.",
    )
    path: LocalPath | None = Field(None, description="The mount point in a container, such as `/srv`.")
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The volume's options `snapshots.schedule`, `snapshots.expiry` and `snapshots.pattern`. "
        "Those of `root` belong in the instance's `config`.",
    )


class InstanceNic(Section):
    """A network interface of an instance. A network name can be written instead of this section."""

    network: Name = Field(description="The name of the network.")
    address: Address | None = Field(None, description="A fixed IPv4 address. In the LAN, it requires cloud-init.")
    address6: Address6 | None = Field(None, description="A fixed IPv6 address.")
    mac: Mac | None = Field(None, description="A fixed MAC address.")
    acls: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The ACLs of `incus.acls` that filter this interface, in addition to those of its network. They "
        "replace the ACLs that a profile gives the interface.",
    )
    anycast: list[EitherAddress] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Addresses from `uplink.bgp.announce` that several instances serve, each in its own OVN network. "
        "Configure them inside the instance.",
    )
    router: bool = Field(
        False,
        description="Whether the instance holds the `gateway` of this `lan` network by itself, or shares it with "
        "another instance through CARP or VRRP. Configure that address inside the instance.",
    )

    @property
    def addresses(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The fixed addresses of both IP versions."""
        return tuple(one for one in (self.address, self.address6) if one)


class Instance(Section):
    """A container or virtual machine. See docs/how-to/instances.md."""

    type: Literal["container", "virtual-machine"] = Field("container", description="The type of the instance.")
    image: ImageName | None = Field(
        None,
        description="The image from which the instance is created: an alias in the cluster, or a public image such as "
        "`images:debian/13/cloud`. Without it or `iso`, the instance must already exist.",
    )
    iso: LocalPath | None = Field(
        None, description="An ISO file, from which a virtual machine boots until its empty disk has a system."
    )
    windows: bool = Field(False, description="Whether the virtual machine gets what Windows 11 needs, such as a TPM.")
    project: ProjectName | None = Field(None, description="The project. Default: `default`.")
    profiles: list[Name] | None = Field(
        None, max_length=MOST_ENTRIES, description="The profiles, in order. By default a new instance gets `default`."
    )
    cpu: int | None = Field(None, ge=1, le=4096, description="The number of CPUs.")
    memory: Size | None = Field(None, description="The memory limit, such as `4GiB`.")
    disks: dict[Name, Annotated[InstanceDisk, short_form("size", str | InstanceDisk)]] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The disks, by name. `root` is the system disk. Every other disk is a volume named INSTANCE_DISK.",
    )
    networks: dict[NicName, Annotated[InstanceNic, short_form("network", str | InstanceNic)]] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The network interfaces, by name. `eth0` overrides the interface of the default profile.",
    )
    cloud_init: str | None = Field(
        None, min_length=1, max_length=1 << 16, description="The user data for cloud-init, as text."
    )
    cloud_init_file: LocalPath | None = Field(
        None, description="A file with the user data, relative to the topology file. Use it if the data has secrets."
    )
    boot_order: int | None = Field(
        None,
        ge=1,
        lt=FIRST_PRIORITY,
        description="Instances with lower numbers start first and stop last. Those without a number start last.",
    )
    running: bool = Field(True, description="Whether bootstrap starts the instance. If false, bootstrap stops it.")
    port: Port | None = Field(None, description="A TCP port on which the instance must accept connections.")
    host: NodeName | None = Field(None, description="The host on which the instance is created. It may move later.")
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Additional Incus instance options."
    )
    devices: dict[Name, dict[SettingName, SettingValue]] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Additional Incus devices. Each needs a `type`."
    )

    @property
    def is_vm(self) -> bool:
        """Whether the instance is a virtual machine."""
        return self.type == "virtual-machine"

    @property
    def options(self) -> dict[str, str]:
        """The Incus options that `cpu`, `memory`, `cloud_init` and `boot_order` stand for."""
        values = {
            "limits.cpu": self.cpu,
            "limits.memory": self.memory,
            USER_DATA: self.cloud_init,
            "boot.autostart.priority": self.boot_order and FIRST_PRIORITY - self.boot_order,
        }
        return {key: str(value) for key, value in values.items() if value}


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry of `incus.instances`. Its key is NAME or PROJECT/NAME."""

    key: str
    section: Instance

    def __str__(self) -> str:
        return f"{self.project}/{self.name}".removeprefix("default/")

    @property
    def name(self) -> str:
        """The name of the instance within its project."""
        return self.key.rpartition("/")[2]

    @property
    def project(self) -> str:
        """The name of the instance's project."""
        return self.key.rpartition("/")[0] or self.section.project or "default"

    def path(self, below: str = "") -> str:
        """Return the API path of the instance, or of a resource below it."""
        return f"/1.0/instances/{self.name}{below}?project={self.project}"

    def command(self, *words: str) -> list[str]:
        """Return an `incus` command whose last argument is this instance."""
        return ["incus", *words, self.name, *(() if self.project == "default" else ("--project", self.project))]


def entries(instances: Mapping[str, Instance]) -> list[Entry]:
    """Return the configured instances in boot order."""
    found = (Entry(key, section) for key, section in instances.items())
    return sorted(found, key=lambda one: one.section.boot_order or FIRST_PRIORITY)
