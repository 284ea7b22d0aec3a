"""Check that OVN has the routers, forwards, load balancers, peerings and ACLs that are configured in Incus."""

from collections.abc import Iterator, Mapping
from fnmatch import filter as matching

from meshctl.contract.role import Problem
from meshctl.host.base import Result
from meshctl.services.incus import Resource
from meshctl.topology import Topology

from . import checks, definitions, nb, uplink_config
from .checks import Routed

_LEFT_OUT = "Restart incus on this host so that it writes its networks to OVN again, then repeat the command."


def problems(
    topology: Topology, host: str, networks: Mapping[str, Resource], routers: Result, listing: Result
) -> Iterator[Problem]:
    """Yield a problem for each missing OVN object. If OVN does not answer, `checks.router` reports that instead."""
    found = checks.routers(routers)
    if found is None or not listing.ok:
        return
    routed = list(_routed(topology, networks))
    numbers = {one.name: router.removesuffix("-lr") for one in routed if (router := found.router(one.address))}
    names, command = {*nb.names(listing.stdout), *found.ports}, " ".join(listing.argv)
    for network in routed:
        yield from checks.router_problems(topology, host, found, network, " ".join(routers.argv))
    for name in numbers:
        for what, pattern, count in _objects(topology, name, numbers, names):
            there = matching(names, pattern)
            if len(there) < count:
                seen = ", ".join(there) or "none"
                yield Problem(host, f"OVN has no {what}", f"{count} matching {pattern}", seen, command, _LEFT_OUT)


def _routed(topology: Topology, networks: Mapping[str, Resource]) -> Iterator[Routed]:
    """Yield the configured OVN networks that exist, each with its actual router address."""
    for name, section in topology.incus.networks.items():
        if section.type == "ovn" and name in networks:
            config = networks[name].config
            addresses = [config.get(key, "none") for key in ("ipv4.address", "ipv6.address")]
            for address in [one for one in addresses if one != "none"][:1]:
                yield Routed(
                    name, address, outside=uplink_config.uplink_of(topology, section) != uplink_config.ISOLATED
                )


def _objects(
    topology: Topology, name: str, numbers: Mapping[str, str], names: set[str]
) -> Iterator[tuple[str, str, int]]:
    """Yield a description, a name pattern and a count for each OVN object that the network must have.

    `numbers` maps each network to its name in OVN, such as `incus-net5`. The patterns follow `getLoadBalancerName` in
    driver_ovn.go. A forward without ports needs no load balancer if OVN's `names` have a NAT rule for it.
    """
    own, section = numbers[name], topology.incus.networks[name]
    balanced = (listen for listen, one in section.forwards.items() if one.ports or str(listen) not in names)
    for listen in (*balanced, *section.load_balancers):
        yield f"load balancer for {listen} on the network {name}", f"{own}-lb-{listen}-*", 1
    for other in sorted(definitions.peers(topology, name) & numbers.keys()):
        yield f"peering from {name} to {other}", f"{own}-lr-lrp-peer-{numbers[other].removeprefix('incus-')}", 1
    if section.acls:
        yield f"port group for each ACL of {name}", f"incus_acl*_{own.removeprefix('incus-')}", len(section.acls)
