"""Lint rules for the cabling and the connectivity of the mesh."""

from collections import Counter
from collections.abc import Iterator

from meshctl.topology.cabling import Cable
from meshctl.topology.connectivity import parts, switch_failure, weak_points
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Node, Topology
from meshctl.topology.values import End

GENEVE_OVERHEAD = {4: 58, 6: 78}
"""The bytes that a Geneve tunnel adds to each packet, by the IP version of the mesh.

They consist of Ethernet (14), IP (20 or 40), UDP (8), Geneve (8) and OVN's option (8). See RFC 8926.
"""

SMALLEST_MTU = 1280
"""The minimum link MTU that IPv6 requires (RFC 8200 section 5)."""


@rule(Severity.ERROR)
def port_twice(topology: Topology) -> Iterator[Hit]:
    """Check that each port is used by only one cable.

    Two cables cannot be plugged into the same port. The second cable would silently replace the addresses of the first.
    """
    own = [cable for cable in topology.cables if not cable.shared]
    used = Counter(end for cable in own for end in (cable.a, cable.b))
    used.update({end for cable in topology.cables if cable.shared for end in (cable.a, cable.b)})
    owners: dict[End, set[End]] = {}
    for cable in topology.cables:
        for owner, plug in _plugs(cable):
            owners.setdefault(plug, set()).add(owner)
    for i, cable in enumerate(topology.cables):
        ends = {end: used[end] for end in (cable.a, cable.b)}
        strands = Counter(plug for _, plug in _plugs(cable))
        for plug, count in strands.items():
            ends[plug] = max(count, len(owners[plug]), ends.get(plug, 0))
        for end, count in ends.items():
            if count > 1:
                yield ("cables", i), f"{end} is used by {count} cables; a port can have only one cable"


def _plugs(cable: Cable) -> Iterator[tuple[End, End]]:
    """Yield a pair (interface, NIC) for each physical NIC of a cable.

    The interface is the bond that contains the NIC, or the NIC itself if there is no bond.
    """
    for strand in cable.strands:
        for end, plug in zip((cable.a, cable.b), strand, strict=True):
            under = End(end.node, end.nic.removesuffix(f".{cable.vlan}"))
            yield (under if cable.bond else plug), plug


@rule(Severity.ERROR)
def reserved_nic(topology: Topology) -> Iterator[Hit]:
    """Check that no cable uses the management NIC or the uplink NIC.

    The management NIC carries the SSH session that configures the host, and the uplink NIC becomes part of an Open
    vSwitch bridge. Neither NIC can be the end of a cable. A `segment` can use the management NIC.
    """
    for i, cable in enumerate(topology.cables):
        for end in dict.fromkeys((cable.a, cable.b, *(plug for _, plug in _plugs(cable)))):
            for kind, nics in _reserved(topology.node(end.node)).items():
                if end.nic in nics and (cable.vlan or not cable.on_management):
                    yield ("cables", i), f"{end} is the {kind} NIC of {end.node}; {_alternative(cable, kind, end.nic)}"


def _alternative(cable: Cable, kind: str, nic: str) -> str:
    if cable.shared:
        return "give the segment the management NIC, a spare NIC, or a `vlan` of its own"
    hint = f". To use that network for the cluster, write `segment: {{nic: {nic}}}`" if kind == "management" else ""
    return f"a cable can't use it{hint}"


def _reserved(node: Node) -> dict[str, set[str | None]]:
    """Return the management and uplink interfaces of a host, which mesh cables must not use.

    If the management interface is a VLAN, its parent NIC is included. If the uplink is a VLAN, its parent NIC is not
    included, because that NIC may carry other VLANs.
    """
    below = node.management_nic.rpartition(".")[0]
    uplink = {node.uplinked.tagged, node.uplinked.bridge} if node.uplinked else {node.uplink_nic}
    return {"management": {node.management_nic, below}, "uplink": {*uplink}}


@rule(Severity.ERROR)
def mtu_too_small(topology: Topology) -> Iterator[Hit]:
    """Check that the MTU of each cable is large enough for the overlay network.

    Geneve adds 58 bytes to every packet (78 in an IPv6-only mesh), and instances need an MTU of 1280 for IPv6. A cable
    with a smaller MTU drops large packets silently, so ping works but file transfers hang.
    """
    least = SMALLEST_MTU + GENEVE_OVERHEAD[topology.loopbacks.version]
    for i, cable in enumerate(topology.cables):
        if cable.mtu < least:
            yield (
                ("cables", i),
                f"MTU {cable.mtu} leaves less than {SMALLEST_MTU} bytes for instances; use at least {least}",
            )


@rule(Severity.ERROR)
def disconnected(topology: Topology) -> Iterator[Hit]:
    """Check that every host has a path to every other host.

    A disconnected host cannot join the cluster, and the setup of OVN, Ceph and Incus would time out waiting for it.
    """
    separate = parts(topology)
    if len(separate) > 1:
        text = " | ".join(", ".join(sorted(part)) for part in separate)
        advice = f"add cables, or connect them through the LAN: `segment: {{nic: {topology.nodes[0].management_nic}}}`"
        yield ("cables",), f"no cable connects these groups of hosts: {text}; {advice}"


@rule(Severity.WARNING)
def single_point(topology: Topology) -> Iterator[Hit]:
    """Check that the mesh survives the loss of any single host or cable.

    If only one path connects two parts of the mesh, unplugging one cable stops storage in one of the parts.
    """
    if len(parts(topology)) > 1:
        return
    hosts, cables = weak_points(topology)
    for name in sorted(hosts):
        yield ("nodes", name), f"if {name} fails, the other hosts cannot all reach each other"
    for i in sorted(cables):
        yield ("cables", i), f"if the cable {topology.cables[i]} fails, the mesh is split"


@rule(Severity.WARNING)
def one_switch(topology: Topology) -> Iterator[Hit]:
    """Check that the mesh survives the loss of the shared switch.

    When the switch fails or reboots for an update, storage and databases stop on all hosts. To avoid this, connect the
    hosts with direct cables, in addition to the switch or instead of it.
    """
    if effect := switch_failure(topology):
        yield ("segment",), f"if the switch fails, {effect}"
