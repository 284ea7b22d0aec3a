"""The sections for Incus tenants: projects, their limits, and the certificates and users that can access them."""

import base64
import hashlib
import re
from pathlib import Path
from typing import Annotated, Any, Literal, get_args

from pydantic import BeforeValidator, Field

from meshctl.topology.section import Section
from meshctl.topology.values import (
    MOST_ENTRIES,
    EitherNetwork,
    Interface4,
    Interface6,
    Name,
    ProjectName,
    SettingName,
    SettingValue,
    ShareName,
    Size,
    Url,
)

Allowance = Literal[
    "backups",
    "cluster.target",
    "containers.interception",
    "containers.lowlevel",
    "containers.nesting",
    "containers.privilege",
    "devices.disk",
    "devices.gpu",
    "devices.infiniband",
    "devices.pci",
    "devices.proxy",
    "devices.unix-block",
    "devices.unix-char",
    "devices.unix-hotplug",
    "devices.usb",
    "snapshots",
    "virtual-machines.lowlevel",
]
ALLOWANCES: tuple[str, ...] = get_args(Allowance)
"""The features that a restricted project blocks unless they are allowed (`restricted.*` in Incus 6.0)."""

_BLOCK = re.compile(r"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----")
_LARGEST = 1 << 16


class LimitsSection(Section):
    """Limits on the total resources of a project. A resource that is not listed is unlimited."""

    instances: int | None = Field(None, ge=0, description="The maximum number of instances.")
    containers: int | None = Field(None, ge=0, description="The maximum number of containers.")
    virtual_machines: int | None = Field(None, ge=0, description="The maximum number of virtual machines.")
    cpu: int | None = Field(None, ge=1, description="The maximum total number of CPUs.")
    memory: Size | None = Field(None, description="The maximum total memory, such as `32GiB`.")
    processes: int | None = Field(None, ge=1, description="The maximum total number of processes.")
    disk: Size | None = Field(None, description="The maximum total disk space across all pools.")
    networks: int | None = Field(None, ge=0, description="The maximum number of networks that the project owns.")


class InstanceSection(Section):
    """The default resources of an instance.

    Each value is set in the project's `default` profile if the project has a limit for that resource.
    """

    cpu: int = Field(1, ge=1, description="The number of CPUs.")
    memory: Size = Field("1GiB", description="The memory limit.")
    processes: int = Field(1000, ge=1, description="The maximum number of processes.")
    disk: Size = Field("10GiB", description="The size of the root disk.")


class ProfileSection(Section):
    """An Incus profile, which provides settings and devices to the instances that use it."""

    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Incus instance options, such as `cluster.evacuate: stop`.",
    )
    devices: dict[Name, dict[SettingName, SettingValue]] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Incus devices, by name. Each device needs a `type`."
    )


def _unlimited(value: Any) -> Any:
    """Convert a list of pool names to a mapping in which no pool has a size limit."""
    return dict.fromkeys(value) if isinstance(value, list) and all(isinstance(one, str) for one in value) else value


class OwnNetworkSection(Section):
    """An OVN network that belongs to one project. The tenant manages all settings that are not configured here."""

    address: Interface4 | None = Field(
        None, description="The IPv4 router address, with prefix length. By default Incus chooses a free subnet."
    )
    address6: Interface6 | None = Field(
        None, description="The IPv6 router address, with prefix length. Default: no IPv6."
    )
    nat: bool = Field(
        True, description="Whether outgoing traffic uses NAT. If false, instances keep their addresses on the uplink."
    )
    nat6: bool | None = Field(None, description="Whether outgoing IPv6 traffic uses NAT. Default: the value of `nat`.")
    uplink: Name | None = Field(
        None, description="The network's uplink, which must be in the project's `uplinks`. Default: the first entry."
    )
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Additional Incus configuration keys."
    )

    @property
    def translated6(self) -> bool:
        """Whether outgoing IPv6 traffic uses NAT."""
        return self.nat if self.nat6 is None else self.nat6


class ProjectSection(Section):
    """An Incus project that can see and use only the resources listed here. See docs/how-to/tenants.md."""

    pools: Annotated[
        dict[Name, Size | None],
        BeforeValidator(_unlimited, json_schema_input_type=dict[Name, Size | None] | list[Name]),
    ] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The storage pools that the project may use, either with size limits (`{ssd: 200GiB}`) or "
        "without (`[ssd]`).",
    )
    networks: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The cluster networks that the project's instances may use.",
    )
    uplinks: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Lets the project create its own networks, and lists the uplinks that they may use. Cannot be "
        "combined with `networks`.",
    )
    own_networks: dict[Name, OwnNetworkSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Networks that meshctl creates in the project. Requires `uplinks`.",
    )
    addresses: list[EitherNetwork] | None = Field(
        None,
        max_length=MOST_ENTRIES,
        description="The uplink addresses or subnets that the project may use for forwards, load balancers and "
        "networks without NAT. Default: only the addresses that it already uses.",
    )
    groups: list[Name] | None = Field(
        None,
        max_length=MOST_ENTRIES,
        description="The cluster groups from `incus.groups` in which the project's instances may run. `[]` allows "
        "all groups. By default the setting in Incus is left unchanged.",
    )
    shares: list[ShareName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The entries of `shares` that the project's instances may attach as disks. Other host paths stay "
        "forbidden.",
    )
    limits: LimitsSection = Field(LimitsSection(), description="Limits on the project's total resources.")
    instance: InstanceSection = Field(
        InstanceSection(), description="The resources of an instance that sets no limits itself."
    )
    allow: list[Allowance] = Field(
        default_factory=list,
        max_length=len(ALLOWANCES),
        description="The restricted features that the project may use, named after the `restricted.*` settings of "
        "Incus.",
    )
    images: Literal["own", "shared"] = Field(
        "own",
        description="Whether the project has its own images (`own`) or read-only access to the images of the "
        "`default` project (`shared`).",
    )
    profiles: dict[Name, ProfileSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The project's profiles, by name. The `default` profile applies to every instance.",
    )


class UserSection(Section):
    """A user who logs in through OpenID Connect."""

    projects: list[ProjectName] | Literal["all"] = Field(
        default_factory=list,
        description="The only projects that the user can see and use. `all` grants full administrator access.",
    )
    view: list[ProjectName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The projects to which the user has read-only access.",
    )

    @property
    def is_tenant(self) -> bool:
        """Whether the client can change some projects, but is no administrator."""
        return self.projects != "all" and bool(self.projects)


class OidcSection(Section):
    """The OpenID Connect provider through which users log in (the `oidc.*` settings of Incus)."""

    issuer: Url = Field(description="The issuer URL of the provider.")
    client: SettingValue = Field(description="The client id under which Incus is registered with the provider.")
    audience: SettingValue = Field("", description="The expected audience of tokens.")
    claim: SettingValue = Field(
        "", description="The claim that contains the user name. Default: `email`, or else the subject."
    )

    @property
    def settings(self) -> dict[str, str]:
        """The section as Incus `oidc.*` configuration keys."""
        return {
            "oidc.issuer": self.issuer,
            "oidc.client.id": self.client,
            "oidc.audience": self.audience,
            "oidc.claim": self.claim,
        }


class CertificateSection(UserSection):
    """A client certificate that Incus trusts."""

    certificate: str = Field(
        min_length=1,
        max_length=_LARGEST,
        description="The certificate as PEM text, or the path of a PEM file relative to the topology file.",
    )
    type: Literal["client", "metrics"] = Field(
        "client", description="The certificate type. A `metrics` certificate can only read metrics."
    )

    @property
    def fingerprint(self) -> str:
        """The SHA-256 fingerprint by which Incus identifies the certificate, or "" if there is no certificate."""
        der = self.der
        return hashlib.sha256(der).hexdigest() if der else ""

    @property
    def der(self) -> bytes:
        """The unvalidated DER bytes of the certificate, or empty bytes if there is no certificate."""
        found = _BLOCK.search(self.certificate)
        try:
            return base64.b64decode("".join(found[1].split()), validate=True) if found else b""
        except ValueError:
            return b""

    def read(self, folder: Path) -> "CertificateSection":
        """Return a copy in which `certificate` holds the PEM text instead of a file name.

        If the file cannot be read, return this section unchanged.
        """
        if self.der:
            return self
        try:
            file = folder / self.certificate
            text = file.read_text(errors="replace") if file.is_file() and file.stat().st_size <= _LARGEST else ""
        except (OSError, ValueError):
            return self
        found = _BLOCK.search(text)  # ignores a private key in the same file
        return self.model_copy(update={"certificate": found[0]}) if found else self
