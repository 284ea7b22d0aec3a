"""Lint rules for instances that share the gateway address of a `lan` network."""

from collections.abc import Iterator

from meshctl.topology.instance_resources import network_type
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath


def _router_nics(topology: Topology) -> Iterator[tuple[YamlPath, Entry, InstanceNic]]:
    for entry in entries(topology.incus.instances):
        for name, nic in entry.section.networks.items():
            if nic.router:
                yield ("incus", "instances", entry.key, "networks", name, "router"), entry, nic


@rule(Severity.ERROR)
def instance_router(topology: Topology) -> Iterator[Hit]:
    """Check that an interface with `router: true` is in a `lan` network with a gateway, and has an address of its own.

    CARP and VRRP send from a shared MAC address, which OVN and macvlan do not pass. cloud-init would configure a fixed
    `address` on both instances at once.
    """
    for where, entry, nic in _router_nics(topology):
        if network_type(topology, entry, nic.network) != "lan":
            yield where, f"an instance can be the router only of a lan network, unlike {nic.network}; delete this key"
            continue
        network = topology.incus.networks[nic.network]
        gateways = {one.ip for one in (network.gateway, network.gateway6) if one}
        if not gateways:
            yield where, f"set incus.networks.{nic.network}.gateway to the address that the routers share"
        for address in gateways.intersection(nic.addresses):
            yield where, f"the routers share {address}; give {entry} an address of its own, or none"


@rule(Severity.WARNING)
def routers_apart(topology: Topology) -> Iterator[Hit]:
    """Check that the instances which share a gateway address are kept on different hosts.

    Otherwise the loss of one host can take all routers of the network at once.
    """
    groups = [{name.removeprefix("default/") for name in group} for group in topology.incus.keep_apart]
    routers: dict[str, set[str]] = {}
    for _, entry, nic in _router_nics(topology):
        routers.setdefault(nic.network, set()).add(str(entry))
    for names in routers.values():
        if len(names) > 1 and not any(names <= group for group in groups):
            listed = ", ".join(sorted(names))
            yield ("incus", "instances"), f"the routers {listed} may share a host; add `[{listed}]` to incus.keep_apart"
