"""Decide which traffic from instances to the NAS the firewall rejects.

A NAS trusts the hosts by their addresses, and an instance behind a NAT bridge leaves with the address of its host.
"""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address

from meshctl.topology import Topology
from meshctl.topology.instance_reach import nat_bridges
from meshctl.topology.ports import SHARE_PORTS
from meshctl.topology.shares import Share

_HIGHEST_PORT = 65535


@dataclass(frozen=True, slots=True)
class NasRule:
    """The ports of a share that the instances behind some bridges may not use over one IP version."""

    version: int
    bridges: tuple[str, ...]
    server: IPv4Address | IPv6Address | None
    """The server's address, or None if the topology has none of this IP version. The rule then covers all addresses."""
    ports: tuple[int, ...]

    def covers(self, address: IPv4Address | IPv6Address, port: int) -> bool:
        """Return whether the rule rejects connections to this address and port."""
        return address.version == self.version and self.server in {None, address} and port in self.ports


def nas_rules(topology: Topology) -> list[NasRule]:
    """Return a rule for each share and each IP version for which a bridge uses NAT, without duplicates.

    Names are not resolved, because the rules load before the network is up, and a name can get another address later.
    """
    shares = (topology.shares or {}).values()
    found: list[NasRule] = []
    for version in (4, 6):
        bridges = tuple(nat_bridges(topology, version))
        if bridges:
            found += [NasRule(version, bridges, _server_address(one, version), _server_ports(one)) for one in shares]
    return list(dict.fromkeys(found))


def _server_address(share: Share, version: int) -> IPv4Address | IPv6Address | None:
    """Return the address of a share's server, or None if the share gives a name or an address of the other version."""
    options = _mount_options(share)
    separator = "/" if share.kind == "cifs" else ":/"
    server = options.get("ip") or options.get("addr") or share.source.removeprefix("//").partition(separator)[0]
    try:
        address = ip_address(server.strip("[]"))
    except ValueError:
        return None
    return address if address.version == version else None


def _server_ports(share: Share) -> tuple[int, ...]:
    """Return the standard ports of a share's protocol, and the ports that its mount options name."""
    options = _mount_options(share)
    named = [int(options[key]) for key in ("port", "mountport") if options.get(key, "").isdecimal()]
    return tuple(sorted({*SHARE_PORTS[share.kind], *(port for port in named if 0 < port <= _HIGHEST_PORT)}))


def _mount_options(share: Share) -> dict[str, str]:
    options = (option.partition("=") for option in (share.options or "").split(","))
    return {key: value for key, _, value in options}
