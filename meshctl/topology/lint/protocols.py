"""Lint rules for routing protocols, BFD, and the protection of a mesh on a shared switch."""

from collections.abc import Iterator
from itertools import combinations

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.shared_network import encrypts_ceph, shares_network, signs_ospf


@rule(Severity.ERROR)
def ospf_timers(topology: Topology) -> Iterator[Hit]:
    """Check that the OSPF dead interval is longer than the hello interval.

    Otherwise a neighbour would be declared dead before its next hello can arrive, and adjacencies would flap.
    """
    if topology.ospf.dead <= topology.ospf.hello:
        yield (
            ("ospf", "dead"),
            (
                f"the dead interval ({topology.ospf.dead} s) must be longer than the hello interval "
                f"({topology.ospf.hello} s)"
            ),
        )


@rule(Severity.WARNING)
def bfd_too_nervous(topology: Topology) -> Iterator[Hit]:
    """Check that the BFD detection time is at least 100 ms.

    A busy host can pause for up to 100 ms. With a shorter detection time, BFD would declare a working link down.
    """
    wait = topology.bfd.every * topology.bfd.misses
    if topology.bfd.enabled and wait < 100:  # noqa: PLR2004  (the docstring says why)
        yield (
            ("bfd",),
            f"BFD declares a link down after {wait} ms without a packet; a busy host may be silent for longer",
        )


@rule(Severity.WARNING)
def bfd_missing(topology: Topology) -> Iterator[Hit]:
    """Check that BFD is enabled.

    A cable can fail in one or both directions and still keep its carrier. Without BFD, traffic is then lost until the
    OSPF dead interval expires.
    """
    if not topology.bfd.enabled and topology.routing.protocol != "static":
        yield (
            ("bfd", "profile"),
            f"without BFD, a link that fails silently loses traffic for up to {topology.ospf.dead} s",
        )


@rule(Severity.ERROR)
def redistributed_loopback(topology: Topology) -> Iterator[Hit]:
    """Check that `ospf.redistribute` does not list a host's loopback address.

    Each host already advertises its own loopback address. `ospf.redistribute` is meant for kernel routes to virtual
    machines. If it lists a loopback address, every host with a kernel route to that address advertises it, and traffic
    reaches the wrong host.
    """
    for i, prefix in enumerate(topology.ospf.redistribute):
        owners = [node.name for node in topology.nodes if node.loopback == prefix.network_address]
        if prefix.prefixlen == prefix.max_prefixlen and owners:
            text = f"{prefix.network_address} is a loopback ({', '.join(owners)}), which is advertised anyway"
            yield ("ospf", "redistribute", i), f"{text}; list the prefixes of virtual machines"


@rule(Severity.ERROR)
def routing_options(topology: Topology) -> Iterator[Hit]:
    """Check that the routing protocol supports the configured OSPF and BFD options.

    For example, FRR's fabricd can sign packets only with MD5, and static routes have neither costs nor timers. An
    unsupported setting would silently have no effect.
    """
    protocol = topology.routing.protocol
    if topology.loopbacks6 and shares_network(topology):
        yield (
            ("mesh", "loopbacks6"),
            "only IPv4 is routed over a shared switch; use direct cables to route IPv6 as well",
        )
    if protocol == "ospf":
        return
    if protocol == "openfabric" and topology.loopbacks6 and _own_bfd(topology):
        yield (
            ("bfd",),
            (
                "FRR's fabricd has no BFD profile for IPv6; keep the default of 300 ms x 3, or use "
                "`routing: {protocol: ospf}`"
            ),
        )
    if protocol == "openfabric" and (topology.ospf.hello > 600 or topology.ospf.missed > 100):  # noqa: PLR2004
        yield ("ospf", "hello"), "fabricd's hello interval is at most 600 s, and at most 100 hellos may be missed"
    if topology.ospf.requires_signing:
        yield (
            ("ospf", "authentication"),
            f"{protocol} does not support this authentication; use `routing: {{protocol: ospf}}`",
        )
    if topology.ospf.redistribute:
        yield (
            ("ospf", "redistribute"),
            f"{protocol} does not advertise kernel routes; use `routing: {{protocol: ospf}}`",
        )
    for i, cable in enumerate(topology.cables):
        if protocol == "static" and cable.cost is not None:
            yield (
                ("cables", i, "cost"),
                "static routes have no cost; the first of several parallel cables is preferred",
            )


@rule(Severity.ERROR)
def ipv6_only(topology: Topology) -> Iterator[Hit]:
    """Check that an IPv6-only mesh does not use OpenFabric and redistributes no IPv4 routes.

    OpenFabric cannot be used, because meshctl derives its system ids from IPv4 loopback addresses. OSPFv3 works without
    addresses on the cables. `ospf.redistribute` lists IPv4 prefixes, which an IPv6-only mesh does not route.
    """
    if topology.has_ipv4:
        return
    if topology.routing.protocol == "openfabric":
        yield ("routing", "protocol"), "openfabric needs mesh.loopbacks; use ospf"
    if topology.ospf.redistribute:
        yield ("ospf", "redistribute"), "this mesh does not route IPv4; remove this key"


def _own_bfd(topology: Topology) -> bool:
    return topology.bfd.enabled and (topology.bfd.every, topology.bfd.misses) != (300, 3)


@rule(Severity.ERROR)
def static_full_mesh(topology: Topology) -> Iterator[Hit]:
    """Check that every pair of hosts has a direct cable if routing is static.

    A static route cannot react to a failure two hops away. A route through a third host is safe only as a fallback, and
    only if that host has a direct cable to the destination.
    """
    if topology.routing.protocol == "static":
        wired = {frozenset((cable.a.node, cable.b.node)) for cable in topology.cables}
        for a, b in combinations([node.name for node in topology.nodes], 2):
            if frozenset((a, b)) not in wired:
                yield ("routing", "protocol"), f"static routing needs a cable between {a} and {b}; use `protocol: ospf`"


@rule(Severity.ERROR)
def static_renderer(topology: Topology) -> Iterator[Hit]:
    """Check that hosts use systemd-networkd or netplan if routing is static.

    meshctl writes the static routes to the systemd-networkd files that also contain the cable addresses. Other network
    configuration tools do not read these files.
    """
    if topology.routing.protocol == "static":
        for node in topology.nodes:
            if node.renderer not in {"auto", "networkd", "netplan"}:
                yield (
                    ("nodes", node.name, "renderer"),
                    f"static routing is not supported with {node.renderer}; use networkd or netplan, or switch to ospf",
                )


@rule(Severity.WARNING)
def static_is_blind(topology: Topology) -> Iterator[Hit]:
    """Check that the mesh uses a dynamic routing protocol.

    A static route fails over only when the local NIC loses its carrier. A cable that fails in one or both directions
    but keeps its carrier loses traffic until you unplug it. A second failed cable causes an outage.
    """
    if topology.routing.protocol == "static":
        yield (
            ("routing", "protocol"),
            "with static routes, a link that fails silently loses traffic until you unplug it",
        )


@rule(Severity.ERROR)
def segment_protocol(topology: Topology) -> Iterator[Hit]:
    """Check that a mesh with a shared switch (`segment`) uses OSPF and only IPv4.

    OSPF's point-to-multipoint mode supports many neighbours on one NIC without a designated router. meshctl configures
    the other protocols, including OSPFv3, only for point-to-point links.
    """
    if not shares_network(topology):
        return
    if topology.routing.protocol != "ospf":
        yield ("segment",), f"routing.protocol is {topology.routing.protocol}, but a segment requires ospf"
    if topology.loopbacks6:
        yield ("mesh", "loopbacks6"), "IPv6 is not routed between hosts on one switch; remove this key"


@rule(Severity.RISK)
def unsigned_ospf(topology: Topology) -> Iterator[Hit]:
    """Check that OSPF packets are signed if the mesh uses a shared switch (`segment`).

    Otherwise any machine on that switch can announce a host's loopback address, and receives that host's traffic.
    """
    if shares_network(topology) and not signs_ospf(topology):
        yield ("ospf", "authentication"), "other machines on the switch can divert the mesh's traffic; delete this key"


@rule(Severity.RISK)
def unencrypted_ceph(topology: Topology) -> Iterator[Hit]:
    """Check that Ceph's traffic is encrypted if the mesh uses a shared switch (`segment`).

    Otherwise a machine on that switch that forges ARP replies can read and change the contents of the instances' disks.
    """
    if shares_network(topology) and not encrypts_ceph(topology):
        yield ("ceph", "encryption"), "other machines on the switch can read the instances' disks; delete this key"
