"""Decide which cables of a running cluster need a new MTU, and which of them may go down next.

Drivers such as igc and ixgbe restart a port for a new MTU, and OSPF forms no adjacency between unequal MTUs. Both ends
of a cable therefore change together, while the other cables carry the traffic.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from meshctl.topology import Node, Port, Topology
from meshctl.topology.connectivity import parts

from .adjacencies import Adjacency
from .parse import Link
from .wanted import Device, devices


@dataclass(frozen=True, slots=True)
class HostLinks:
    """A host's interfaces, and its adjacencies if it runs a routing protocol."""

    links: Mapping[str, Link]
    adjacencies: Sequence[Adjacency] | None = None


Survey = Mapping[str, HostLinks]
"""The links of all hosts, by host name."""


@dataclass(frozen=True, slots=True)
class Reset:
    """The cables that go down together because they share NICs, and the devices that get a new MTU, by host name."""

    cables: frozenset[int]
    devices: Mapping[str, Sequence[Device]]


def pending_resets(topology: Topology, survey: Survey) -> list[Reset]:
    """Return the resets that the topology's MTUs need. Cables of new hosts need none, because they carry nothing."""
    serving = [node for node in topology.nodes if _has_loopback(node, survey[node.name].links)]
    found = []
    for cables in _cable_groups(topology):
        ends = [node for node in serving if ports_of(node, cables)]
        changes = {node.name: _with_other_mtu(node, cables, survey[node.name].links) for node in ends}
        if len(ends) > 1 and any(changes.values()):
            found.append(Reset(cables, {name: own for name, own in changes.items() if own}))
    return found


def ports_of(node: Node, cables: Collection[int]) -> list[Port]:
    """Return the node's ends of the given cables."""
    return [port for port in node.ports if port.cable in cables]


def _has_loopback(node: Node, links: Mapping[str, Link]) -> bool:
    return "lo" in links and any(address.ip == node.loopback for address in links["lo"].addresses)


def _cable_groups(topology: Topology) -> list[frozenset[int]]:
    """Group the cables that share a NIC or bond, as VLANs on a trunk and the connections through a switch do."""
    groups = [frozenset({index}) for index in range(len(topology.cables))]
    for node in topology.nodes:
        for under in {port.under for port in node.own_ports}:
            sharing = {port.cable for port in node.own_ports if port.under == under}
            joined = frozenset[int]().union(*(group for group in groups if group & sharing))
            groups = [*(group for group in groups if not group & sharing), joined]
    return sorted(groups, key=min)


def _with_other_mtu(node: Node, cables: Collection[int], links: Mapping[str, Link]) -> list[Device]:
    """Return the node's active devices for these cables whose MTU differs, parents first.

    A bond's members are left out, because the bond passes its MTU on to them.
    """
    names = {name for port in ports_of(node, cables) if not port.in_lan for name in (port.under, port.nic)}
    active = [device for device in devices(node) if device.name in names & links.keys() and links[device.name].up]
    return [device for device in active if links[device.name].mtu != device.mtu]


def dead_cables(topology: Topology, survey: Survey) -> frozenset[int]:
    """Return the cables that cannot take over the traffic of another cable."""
    return frozenset(
        port.cable for node in topology.nodes for port in node.ports if not _works(topology, node, port, survey)
    )


def _works(topology: Topology, node: Node, port: Port, survey: Survey) -> bool:
    own = survey[node.name]
    link, far = own.links.get(port.nic), survey[port.peer].links.get(port.peer_nic)
    if link is None or far is None or not link.carrier or link.mtu != far.mtu:
        return False
    if own.adjacencies is None:
        return True  # Static routes follow the carrier.
    adjacencies = [one for one in own.adjacencies if one.is_on(node, port, topology.node(port.peer))]
    return bool(adjacencies) and all(one.established for one in adjacencies)


def has_no_alternative(topology: Topology, reset: Reset) -> bool:
    """Return whether the reset splits even an intact mesh, as with a single switch. No order can avoid that."""
    return len(parts(topology, without_cables=reset.cables)) > 1


def may_go_down(topology: Topology, reset: Reset, dead: frozenset[int]) -> bool:
    """Return whether the reset may start now. It may not if a dead cable has left hosts that depend on it."""
    now, during = (parts(topology, without_cables=out) for out in (dead, dead | reset.cables))
    return len(during) == len(now) or has_no_alternative(topology, reset)


def cable_names(topology: Topology, cables: Collection[int]) -> str:
    """Name the cables for a message. The connections through the shared switch have one name together."""
    own = (topology.cables[index] for index in sorted(cables))
    return ", ".join(dict.fromkeys("the shared switch" if cable.shared else str(cable) for cable in own))


def announcements(topology: Topology, resets: Sequence[Reset], dead: frozenset[int]) -> Iterator[str]:
    """Yield the notes that tell the operator what the resets do to the running cluster."""
    names = "; ".join(cable_names(topology, reset.cables) for reset in resets)
    yield f"a new MTU can reset a link for some seconds, so the cables change one at a time: {names}"
    for reset in resets:
        if has_no_alternative(topology, reset):
            yield f"no other path can replace {cable_names(topology, reset.cables)}, so storage may pause meanwhile"
    lasting = dead.difference(*(reset.cables for reset in resets if _has_unequal_ends(reset)))
    if not all(may_go_down(topology, reset, lasting) for reset in resets):
        yield f"{cable_names(topology, lasting)} carries no traffic now, and bootstrap cannot finish without it"


def _has_unequal_ends(reset: Reset) -> bool:
    """Return whether only one end needs the new MTU, so that the reset itself repairs the cable."""
    return len(reset.devices) == 1


def rebuilding_notes(earlier: Sequence[Topology], topology: Topology) -> Iterator[str]:
    """Yield a note if an edit gives so many cables new interfaces or addresses that the hosts lose each other.

    Such a cable carries no routes until the frr role has run, so no order of the cables avoids the outage.
    """
    kept = {(frozenset({cable.a, cable.b}), cable.prefix) for cable in topology.cables}
    for old in earlier:
        changed = {i for i, one in enumerate(old.cables) if (frozenset({one.a, one.b}), one.prefix) not in kept}
        removed = {node.name for node in old.nodes} - {node.name for node in topology.nodes}
        if changed and not removed and len(parts(old, without_cables=changed)) > 1:
            yield (
                f"this edit replaces the interfaces or addresses of {cable_names(old, changed)} at once, so storage "
                "pauses until routing has followed; where another cable can carry the traffic, edit one cable per run"
            )
