"""The sections that describe a host's machine: how its operating system is installed, and its BMC."""

from typing import Annotated

from pydantic import Field

from meshctl.topology.section import Section
from meshctl.topology.values import (
    MOST_ENTRIES,
    SIZED,
    BmcUser,
    DiskRule,
    EitherAddress,
    EitherInterface,
    Fingerprint,
    LocalPath,
    Mac,
    RedfishUrl,
    SerialNumber,
)


class Install(Section):
    """The settings with which `meshctl installer` installs the hosts. See docs/how-to/installer.md."""

    gateway: EitherInterface | None = Field(
        None,
        description="The address of the management network's router, with prefix length. Default: the uplink's "
        "gateway, if the host's address is in its subnet.",
    )
    dns: tuple[EitherAddress, ...] = Field(
        default_factory=tuple, max_length=MOST_ENTRIES, description="The DNS servers. Default: the gateway."
    )
    dhcp: bool = Field(
        False, description="Whether DHCP assigns the management address. It always does if `address` is a DNS name."
    )
    disk: DiskRule = Field(
        "only",
        description="The rule that selects the system disk: `only`, `smallest`, `largest`, or a path under "
        "`/dev/disk/by-id` or `/dev/disk/by-path`, which may contain `*`. Exactly one disk must match.",
    )
    system_size: Annotated[int, Field(ge=8 << 30), SIZED] = Field(
        64 << 30, description="The size of the root partition, such as `64GiB`, if Ceph gets the rest of the disk."
    )


class NodeInstall(Install):
    """How the installer recognises one machine. The other keys override the top-level `install` section."""

    mac: Mac | None = Field(None, description="The MAC address of the NIC in the management network.")
    serial: SerialNumber | None = Field(None, description="The serial number of the system, mainboard or chassis.")

    def with_defaults(self, defaults: Install) -> "NodeInstall":
        """Return these settings, with every omitted key taken from `defaults`."""
        omitted = Install.model_fields.keys() - self.model_fields_set
        return self.model_copy(update={key: getattr(defaults, key) for key in omitted})


class Bmc(Section):
    """A host's baseboard management controller, which must support Redfish. See docs/how-to/shutdown.md."""

    url: RedfishUrl = Field(
        description="The HTTPS address of the BMC. If it manages several systems, append `/redfish/v1/Systems/ID`."
    )
    user: BmcUser = Field(description="The user name on the BMC.")
    secret: LocalPath = Field(description="The file that contains the password, relative to the topology file.")
    fingerprint: Fingerprint | None = Field(
        None,
        description="The SHA-256 fingerprint of the BMC's certificate. Without it, the certificate must be signed by "
        "a CA that the controller trusts.",
    )
