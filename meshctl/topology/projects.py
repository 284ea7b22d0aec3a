"""Tenants of the Incus cluster: projects with what they may use, and the certificates that may use them."""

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
"""What a restricted project of Incus 6.0 may not do unless it is allowed: its `restricted.*` settings."""

_BLOCK = re.compile(r"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----")
_LARGEST = 1 << 16


def bytes_of(size: str | int) -> int:
    """A size as Incus counts it: kB are 1000 bytes, KiB 1024.

    >>> bytes_of("2GiB"), bytes_of("2kB"), bytes_of("3")
    (2147483648, 2000, 3)
    """
    if isinstance(size, int) or size.isdigit():
        return int(size)
    digits = size.rstrip("kMGTPEiB")
    unit = size[len(digits) :]
    power: int = (1024 if "i" in unit else 1000) ** ("kMGTPE".index(unit[0]) + 1)
    return int(digits) * power


class LimitsSection(Section):
    """What all instances and volumes of a project may have together; what is not stated has no limit."""

    instances: int | None = Field(None, ge=0, description="Instances.")
    containers: int | None = Field(None, ge=0, description="Containers.")
    virtual_machines: int | None = Field(None, ge=0, description="Virtual machines.")
    cpu: int | None = Field(None, ge=1, description="CPUs.")
    memory: Size | None = Field(None, description="Memory.")
    processes: int | None = Field(None, ge=1, description="Processes.")
    disk: Size | None = Field(None, description="Disk space on all pools together.")
    networks: int | None = Field(None, ge=0, description="Networks of its own.")


class InstanceSection(Section):
    """What an instance gets that states nothing itself: by the project's default profile, where there is a limit."""

    cpu: int = Field(1, ge=1, description="CPUs.")
    memory: Size = Field("1GiB", description="Memory.")
    processes: int = Field(1000, ge=1, description="Processes.")
    disk: Size = Field("10GiB", description="Root disk.")


class ProfileSection(Section):
    """A profile: settings and devices for the instances that use it, by Incus' own names."""

    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Settings, like `cluster.evacuate: stop`."
    )
    devices: dict[Name, dict[SettingName, SettingValue]] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Devices by name, each with its `type`."
    )


def _unlimited(value: Any) -> Any:
    """A list of pools: as much of each as there is."""
    return dict.fromkeys(value) if isinstance(value, list) and all(isinstance(one, str) for one in value) else value


class OwnNetworkSection(Section):
    """A network that belongs to a project alone: on OVN, across all hosts. What else it has is up to the project."""

    address: Interface4 | None = Field(
        None, description="The router's address with prefix length; default: Incus chooses a free one."
    )
    address6: Interface6 | None = Field(None, description="The same for IPv6; default: none.")
    nat: bool = Field(True, description="false: instances keep their addresses on the uplink.")
    nat6: bool | None = Field(None, description="The same for IPv6 alone; default: `nat`.")
    uplink: Name | None = Field(None, description="One of the project's `uplinks`; default: the first.")
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Further settings by Incus' own names."
    )

    @property
    def translated6(self) -> bool:
        """Whether IPv6 leaves behind NAT."""
        return self.nat if self.nat6 is None else self.nat6


class ProjectSection(Section):
    """A project of Incus that sees and uses what is named here, and nothing else."""

    pools: Annotated[
        dict[Name, Size | None],
        BeforeValidator(_unlimited, json_schema_input_type=dict[Name, Size | None] | list[Name]),
    ] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Storage pools that it may use, with how much of each: `{ssd: 200GiB}`, or `[ssd]` without limit.",
    )
    networks: list[Name] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="The cluster's networks that its instances may use."
    )
    uplinks: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Instead of `networks`: it makes its own, and these lead them out.",
    )
    own_networks: dict[Name, OwnNetworkSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="With `uplinks`: networks that it has from the start.",
    )
    addresses: list[EitherNetwork] | None = Field(
        None,
        max_length=MOST_ENTRIES,
        description="Addresses or subnets on its uplinks that it may use for forwards, load balancers and networks "
        "without NAT. Default: none but those that it uses already.",
    )
    groups: list[Name] | None = Field(
        None,
        max_length=MOST_ENTRIES,
        description="Those of `incus.groups` that its instances are placed in; `[]`: any. Default: left as it is.",
    )
    limits: LimitsSection = Field(LimitsSection(), description="What it may have in all.")
    instance: InstanceSection = Field(InstanceSection(), description="What an instance gets that states nothing.")
    allow: list[Allowance] = Field(
        default_factory=list,
        max_length=len(ALLOWANCES),
        description="What else it may do: Incus' `restricted.*` settings by their names.",
    )
    images: Literal["own", "shared"] = Field("own", description="shared: those of the project default, to read.")
    profiles: dict[Name, ProfileSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Its profiles; `default` is for every instance."
    )


class UserSection(Section):
    """Somebody who logs in by OpenID Connect."""

    projects: list[ProjectName] | Literal["all"] = Field(
        default_factory=list,
        description="Projects that he sees and uses, and nothing else. all: everything, as an administrator.",
    )
    view: list[ProjectName] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Projects that he only looks at; for `incus.authorization: scriptlet`.",
    )


class OidcSection(Section):
    """Where users log in: Incus' `oidc.*` settings."""

    issuer: Url = Field(description="The provider's address.")
    client: SettingValue = Field(description="Client id that the provider knows Incus by.")
    audience: SettingValue = Field("", description="Expected audience of tokens.")
    claim: SettingValue = Field("", description="Claim that has the user's name; default: the subject.")

    @property
    def settings(self) -> dict[str, str]:
        """As Incus has them."""
        return {
            "oidc.issuer": self.issuer,
            "oidc.client.id": self.client,
            "oidc.audience": self.audience,
            "oidc.claim": self.claim,
        }


class CertificateSection(UserSection):
    """A client certificate that Incus trusts."""

    certificate: str = Field(
        min_length=1, max_length=_LARGEST, description="The certificate as PEM text, or a file beside the topology."
    )
    type: Literal["client", "metrics"] = Field("client", description="metrics: it may read metrics only.")

    @property
    def fingerprint(self) -> str:
        """The name that Incus gives it; "" where there is no certificate."""
        der = self.der
        return hashlib.sha256(der).hexdigest() if der else ""

    @property
    def der(self) -> bytes:
        """The certificate itself, without a look at what is in it; empty where there is none."""
        found = _BLOCK.search(self.certificate)
        try:
            return base64.b64decode("".join(found[1].split()), validate=True) if found else b""
        except ValueError:
            return b""

    def read(self, folder: Path) -> "CertificateSection":
        """The same with the text of the file that it names; unchanged where that can't be read."""
        if self.der:
            return self
        try:
            file = folder / self.certificate
            text = file.read_text(errors="replace") if file.is_file() and file.stat().st_size <= _LARGEST else ""
        except (OSError, ValueError):
            return self
        found = _BLOCK.search(text)  # a private key beside it isn't taken
        return self.model_copy(update={"certificate": found[0]}) if found else self
