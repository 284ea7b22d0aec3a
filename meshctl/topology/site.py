"""The sections that adapt a cluster to its site: package sources, time servers and the floating address."""

import re
from ipaddress import IPv4Address, IPv6Address
from typing import Annotated, Literal, get_args

from pydantic import BeforeValidator, Field, WithJsonSchema

from meshctl.topology.section import Section, short_form
from meshctl.topology.values import (
    MOST_ENTRIES,
    AddressOrName,
    AptName,
    EitherAddress,
    LocalPath,
    PackageName,
    Url,
    ZoneName,
)

VRRP_GROUPS = {4: "224.0.0.254", 6: "ff02::114"}
"""The multicast groups of the floating address's election, by IP version.

These are the link-local groups for experiments (RFC 4727). In VRRP's standard group, the election would disturb any
router or keepalived that uses the same router id.
"""

_Series = Literal["6.0", "7.0"]
INCUS_SERIES: tuple[str, ...] = get_args(_Series)
"""The release series of Incus that a topology can select, from the oldest to the newest."""
_SERIES_SCHEMA = WithJsonSchema({"enum": [*INCUS_SERIES, *map(float, INCUS_SERIES)]})


def _series_as_text(value: object) -> object:
    """Convert a series that is written without quotes, which YAML reads as a number."""
    is_number = isinstance(value, int | float)
    return next((series for series in INCUS_SERIES if is_number and value == float(series)), value)


def server_of(url: str) -> str:
    """Return the name or address of a URL's server, by which apt pins a source."""
    return re.sub(r":\d*$", "", url.split("/")[2]).strip("[]")


class CephSource(Section):
    """An apt source with a newer Ceph than the distribution's. See docs/how-to/upgrade.md."""

    url: Url = Field(description="The directory that contains `dists`.")
    key: LocalPath = Field(description="The file with the source's public signing key, relative to the topology.")
    suite: AptName | None = Field(None, description="The suite. Default: the codename of the hosts' release.")
    component: AptName = Field("main", description="The component that has Ceph.")


class Packages(Section):
    """The installation of packages on the hosts. See docs/how-to/site.md."""

    extra: list[PackageName] = Field(default_factory=list, description="Additional packages to install on every host.")
    install: bool = Field(
        True, description="Whether meshctl installs packages. If false, it only checks that they are installed."
    )
    proxy: Url | None = Field(None, description="The HTTP proxy through which APT downloads packages.")
    mirror: Url | None = Field(None, description="The mirror that replaces the distribution's archive.")
    security_mirror: Url | None = Field(None, description="The mirror that replaces the archive of security updates.")
    ceph: CephSource | None = Field(None, description="The source from which only Ceph's packages are installed.")

    @property
    def mirrors(self) -> bool:
        """Whether any mirror is configured."""
        return bool(self.mirror or self.security_mirror)

    @property
    def servers(self) -> list[str]:
        """The configured keys among `proxy`, `mirror` and `security_mirror`."""
        return [key for key in ("proxy", "mirror", "security_mirror") if getattr(self, key)]


class Floating(Section):
    """An address for the Incus API and S3 that moves to a healthy host. It can be written as just the address."""

    address: EitherAddress = Field(description="A free address in the management network.")
    names: list[ZoneName] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="The DNS names that resolve to the address."
    )
    vrrp: int | None = Field(None, ge=1, le=255, description="The VRRP router id. Default: derived from the address.")

    @property
    def router_id(self) -> int:
        """The VRRP router id, which defaults to the last byte of the address."""
        return self.vrrp or self.address.packed[-1] or 255

    @property
    def prefix(self) -> str:
        """The address as a /32 or /128, which adds no network route and is not used for outgoing connections."""
        return f"{self.address}/{self.address.max_prefixlen}"

    @property
    def all_names(self) -> tuple[IPv4Address | IPv6Address | str, ...]:
        """The address and its DNS names, as certificates must list them."""
        return (self.address, *self.names)


FloatingAddress = Annotated[Floating, short_form("address", str | Floating)]
IncusSeries = Annotated[
    Annotated[_Series, BeforeValidator(_series_as_text), _SERIES_SCHEMA] | None,
    Field(
        description="The release series of Incus that the first `bootstrap` installs. Debian 13 takes 7.0 from its "
        "backports. Default: the series that the hosts already have, or else the newest that they can get. "
        "See docs/reference/versions.md."
    ),
]
TimeServers = Annotated[
    tuple[AddressOrName, ...],
    Field(max_length=MOST_ENTRIES, description="The time servers, which take precedence over the hosts' own."),
]
