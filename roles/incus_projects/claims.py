"""Read from the Incus database which uplink addresses each project uses."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any

from meshctl.agent import database
from meshctl.host.base import Host
from meshctl.services.incus.database import select
from meshctl.services.incus.uplink_routes import listed

Subnet = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class Claim:
    """An address or subnet on an uplink that a project uses."""

    project: str
    subnet: Subnet
    by: str
    """A description of the object that uses the address."""
    release: str
    """The command that releases the address."""
    router: bool = False
    """Whether this is a router's uplink address. Incus does not apply the project's restrictions to such addresses."""

    def within(self, subnets: Sequence[Subnet]) -> bool:
        """Return whether one of the subnets contains the claimed address or subnet."""
        first, last = self.subnet[0], self.subnet[-1]
        return any(first in one and last in one for one in subnets)


async def claims(host: Host) -> list[Claim]:
    """Return the uplink addresses in use by all projects except `default`."""
    return list(from_rows(await select(host, database.UPLINK_CLAIMS)))


def from_rows(rows: Sequence[Any]) -> Iterator[Claim]:
    """Yield the uplink addresses in use, from the rows of the database query."""
    networks: dict[tuple[str, str], dict[str, str]] = {}
    for project, kind, name, key, value in rows:
        if kind == "network":
            networks.setdefault((project, name), {})[key] = value
        elif project != "default":
            owner, _, device = name.partition("/")
            nic = ["config" if kind == "instance" else "profile", "device", "unset", owner, device, key]
            release = nic if device else ["network", kind.replace(" ", "-"), "delete", name, value]
            by = f"the {kind} {owner}" if device else f"a {kind} of the network {name}"
            subnets = (ip_network(one, strict=False) for one in listed(value))
            yield from (Claim(project, one, by, _command(project, *release)) for one in subnets)
    for (project, name), config in networks.items():
        if project != "default" and (uplink := networks.get(("default", config.get("network", "")))):
            yield from _of_network(project, name, config, uplink)


def _command(project: str, *words: str) -> str:
    """Return a command line for the owner. The tenant has chosen the names in it, so they are quoted."""
    return shlex.join(["incus", *words, "--project", project])


def _of_network(project: str, name: str, config: Mapping[str, str], uplink: Mapping[str, str]) -> Iterator[Claim]:
    def claim(value: str, setting: str, *, router: bool = False) -> Claim:
        release = _command(project, "network", "set", name, setting)
        return Claim(project, ip_network(value, strict=False), f"the network {name}", release, router)

    for family in ("ipv4", "ipv6"):
        subnet, own = config.get(f"{family}.address", ""), f"volatile.network.{family}.address"
        if "/" in subnet and config.get(f"{family}.nat", "").lower() not in {"true", "1", "yes", "on"}:
            yield claim(subnet, f"{family}.nat=true")
        if source := config.get(f"{family}.nat.address"):
            yield claim(source, f"{family}.nat.address=")
        ranges = [tuple(map(ip_address, one.split("-"))) for one in listed(uplink.get(f"{family}.ovn.ranges", ""))]
        if config.get(own) and ranges and not any(int(a) <= int(ip_address(config[own])) <= int(b) for a, b in ranges):
            yield claim(config[own], f"{own}=", router=True)
