"""Lint rules for the floating address, the time servers and the package mirrors."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.site import server_of


@rule(Severity.ERROR)
def floating_address(topology: Topology) -> Iterator[Hit]:
    """Check that the floating address is a unicast address that the topology uses for nothing else.

    The host that holds the floating address would take the traffic of the address's other user.
    """
    if topology.floating and (use := next(_other_uses(topology, topology.floating.address), "")):
        yield ("floating",), f"{topology.floating.address} is {use}; choose a free address in the management network"


def _other_uses(topology: Topology, address: IPv4Address | IPv6Address) -> Iterator[str]:
    if address.is_multicast or address.is_loopback or address.is_link_local or address.is_reserved or not int(address):
        yield "a special-purpose address"
    if "%" in str(address):
        yield "an address with a zone"
    for node in topology.nodes:
        if address in {node.management_address, *(one.ip for one in node.uplink_addresses)}:
            yield f"an address of {node.name}"
    yield from (f"in mesh.{key}" for key, prefix in topology.prefixes.items() if address in prefix)
    if uplink := topology.uplink:
        yield from ("the uplink's gateway" for gateway in uplink.gateways if gateway.ip == address)
        for span in (uplink.range, uplink.range6):
            if span and int(span.first) <= int(address) <= int(span.last):
                yield f"in the uplink's range {span}"


@rule(Severity.ERROR)
def floating_api(topology: Topology) -> Iterator[Hit]:
    """Check that a cluster with a floating address offers the Incus API outside the mesh.

    The floating address would open the API to the management network, which `incus.api: mesh` forbids.
    """
    if topology.floating and topology.incus.api == "mesh":
        yield ("floating",), "the Incus API is restricted to the mesh; delete either `floating` or `incus.api`"


@rule(Severity.ERROR)
def ntp_server(topology: Topology) -> Iterator[Hit]:
    """Check that the time servers are outside the cluster.

    The hosts already synchronise with each other, and they serve the time only inside the mesh.
    """
    own = {name for node in topology.nodes for name in (node.name, node.management, str(node.loopback))}
    own |= set(map(str, topology.floating.all_names if topology.floating else ()))
    for i, server in enumerate(topology.ntp):
        if str(server) in own:
            yield ("ntp", i), f"{server} belongs to this cluster; name an external server, or delete the entry"


@rule(Severity.ERROR)
def ceph_source(topology: Topology) -> Iterator[Hit]:
    """Check that `packages.ceph` reaches all of Ceph's daemons, and nothing else.

    OSDs in virtual machines install their image's Ceph. apt pins a source by the name of its server.
    """
    packages = topology.packages
    if packages.ceph and topology.vm_disks:
        yield ("packages", "ceph"), "OSDs in virtual machines cannot use this source; delete `packages.ceph`"
    mirrors = {server_of(url) for url in (packages.mirror, packages.security_mirror) if url}
    if packages.ceph and server_of(packages.ceph.url) in mirrors:
        yield ("packages", "ceph", "url"), "a mirror has the same server; use another name or address of that server"
