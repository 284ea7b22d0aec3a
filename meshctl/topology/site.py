"""The sections that adapt a cluster to its site: package sources, time servers and the floating address."""

from typing import Annotated

from pydantic import Field

from meshctl.topology.section import Section, short_form
from meshctl.topology.values import MOST_ENTRIES, AddressOrName, EitherAddress, PackageName, Url, ZoneName


class Packages(Section):
    """The installation of packages on the hosts."""

    extra: list[PackageName] = Field(default_factory=list, description="Additional packages to install on every host.")
    install: bool = Field(
        True, description="Whether meshctl installs packages. If false, it only checks that they are installed."
    )
    proxy: Url | None = Field(None, description="The HTTP proxy through which APT downloads packages.")
    mirror: Url | None = Field(None, description="The mirror that replaces the distribution's archive.")
    security_mirror: Url | None = Field(None, description="The mirror that replaces the archive of security updates.")


class Floating(Section):
    """An address for the Incus API and S3 that moves to a healthy host. It can be written as just the address."""

    address: EitherAddress = Field(description="A free address in the management network.")
    names: list[ZoneName] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="The DNS names that resolve to the address."
    )
    vrrp: int | None = Field(None, ge=1, le=255, description="The VRRP router id. Default: derived from the address.")


FloatingAddress = Annotated[Floating, short_form("address", str | Floating)]
TimeServers = Annotated[
    tuple[AddressOrName, ...],
    Field(max_length=MOST_ENTRIES, description="The time servers. Default: the servers that the hosts already use."),
]
