"""Find problems with the hosts' connection to the upstream network provider."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_network

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.services.network import routers
from meshctl.services.network.vtysh import ESTABLISHED
from meshctl.topology import Node, Topology
from meshctl.topology.bgp import BgpSection

Prefix = IPv4Network | IPv6Network
MASTER, BACKUP = "Master", "Backup"


@dataclass(frozen=True, slots=True)
class UplinkState:
    """The BGP, VRRP and routing state of one host's uplink."""

    sessions: Mapping[str, str]
    """The state of each BGP session, keyed by the neighbour's address."""
    announced: frozenset[str]
    vrrp: str
    ways_out: frozenset[str]
    missing: tuple[str, ...]
    """The devices and routing rules that the host's uplink script reports as missing."""


def uplink_problems(topology: Topology, bgp: BgpSection, looks: Mapping[str, UplinkState]) -> Iterator[Problem]:
    """Yield the uplink problems of the hosts that answered."""
    for node in (node for node in topology.nodes if node.name in looks):
        look = looks[node.name]
        yield from _sessions(node, bgp, look)
        yield from _announced(node, bgp, look)
        for what in look.missing:
            advice = bootstrap_first(
                "Run bootstrap to restore the missing setting. meshctl-uplink.service also restores it at boot."
            )
            yield Problem(
                node.name,
                what,
                "the devices and rules of an uplink router",
                what,
                "systemctl status meshctl-uplink",
                advice,
            )
    if bgp.vrrp:
        yield from _gateway(topology, looks)


def _sessions(node: Node, bgp: BgpSection, look: UplinkState) -> Iterator[Problem]:
    sessions = [(name, one, str(address)) for name, one in bgp.providers.items() for address in one.addresses]
    for name, provider, address in sessions:
        own = node.uplink_address6 if ":" in address else node.uplink_address
        state = look.sessions.get(address, "bgpd does not answer")
        if state != ESTABLISHED:
            bfd = " If that router does not support BFD, set `bfd: false`." if provider.bfd else ""
            yield Problem(
                node.name,
                f"no BGP session with {name}{' over IPv6' if ':' in address else ''}",
                f"{address} (AS {provider.asn}): {ESTABLISHED}",
                state,
                f"vtysh -c 'show bgp neighbors {address}'",
                f"Check that {name} is up and expects the neighbour {own} with AS {bgp.asn}.{bfd}",
            )
        elif ":" not in address and address not in look.ways_out:
            yield Problem(
                node.name,
                f"no default route through {name}",
                f"a default route by BGP via {address}",
                ", ".join(sorted(look.ways_out)) or "none",
                f"ip route show table {routers.TABLE}",
                f"The session is up, but {name} must also announce 0.0.0.0/0.",
            )


def _announced(node: Node, bgp: BgpSection, look: UplinkState) -> Iterator[Problem]:
    """Yield a problem if the host sends the provider any prefix that `bgp.announce` does not cover."""
    unexpected = [
        prefix for prefix in look.announced if not any(_within(ip_network(prefix), own) for own in bgp.announce)
    ]
    if unexpected:
        yield Problem(
            node.name,
            "prefixes that are not yours are announced to the provider",
            f"only prefixes within {', '.join(map(str, bgp.announce))}" if bgp.announce else "no prefixes",
            ", ".join(sorted(unexpected)),
            "vtysh -c 'show bgp ipv4 unicast'",
            bootstrap_first("Run bootstrap to apply the topology's route filters to FRR."),
        )


def _within(one: Prefix, other: Prefix) -> bool:
    return one.version == other.version and one.network_address in other and one.prefixlen >= other.prefixlen


def _gateway(topology: Topology, looks: Mapping[str, UplinkState]) -> Iterator[Problem]:
    """Yield a problem unless exactly one host is the VRRP master and all others are backups."""
    roles = {name: look.vrrp or "no answer" for name, look in looks.items()}
    masters = [name for name, role in roles.items() if role == MASTER]
    idle = [name for name, role in roles.items() if role not in {MASTER, BACKUP}]
    if len(masters) == 1 and not idle:
        return
    several = len(masters) > 1
    yield Problem(
        idle[0] if idle else (masters or [topology.nodes[0].name])[0],
        "the uplink's gateway is held by several hosts" if several else "the uplink's gateway has the wrong VRRP state",
        f"one host {MASTER}, the others {BACKUP}",
        ", ".join(f"{name} {role}" for name, role in roles.items()),
        "vtysh -c 'show vrrp'",
        "Check that the hosts receive each other's VRRP packets on the uplink (IP protocol 112, multicast)."
        if several
        else "`journalctl -u frr -u meshctl-uplink` on that host shows the reason.",
    )
