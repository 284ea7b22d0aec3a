"""Lint rules for VLANs and for NICs that several networks share."""

from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Node, Topology
from meshctl.topology.values import HARDWARE, End


@rule(Severity.ERROR)
def vlan_mtu(topology: Topology) -> Iterator[Hit]:
    """Check that the MTU of a VLAN does not exceed the MTU of its parent NIC.

    The kernel rejects a larger MTU. The parent NIC gets its MTU from the `cables` entry that uses it without a VLAN.
    """
    untagged = {end: cable for cable in topology.cables if not cable.vlan for end in (cable.a, cable.b)}
    for i, cable in enumerate(topology.cables):
        for end, nic in _vlan_parents(cable.vlan, cable.a, cable.b):
            below = untagged.get(nic)
            if below and below.mtu < cable.mtu:
                yield ("cables", i), f"{end} has MTU {cable.mtu}, but its parent {nic} has only {below.mtu}"


def _vlan_parents(vlan: int | None, *ends: End) -> Iterator[tuple[End, End]]:
    """Yield each cable end with its parent NIC or bond, if the cable uses a VLAN."""
    for end in ends if vlan else ():
        yield end, End(end.node, end.nic.removesuffix(f".{vlan}"))


@rule(Severity.ERROR)
def bond_differs(topology: Topology) -> Iterator[Hit]:
    """Check that all `cables` entries that use VLANs on the same bond have identical bond settings.

    The host has only one bond of that name, so one of the conflicting definitions would be silently ignored.
    """
    for node in topology.nodes:
        first = {port.under: port for port in reversed(node.ports) if port.bond}
        for port in node.ports:
            known = first.get(port.under, port)
            same = [plug.nic for plug in known.members] == [plug.nic for plug in port.members]
            alike = known.bond and port.bond and known.bond.mode == port.bond.mode and known.bond.hash == port.bond.hash
            if not (known is port or (same and alike)):
                text = f"the bond {node.name}:{port.under} is defined differently in {topology.cables[known.cable]}"
                yield ("cables", port.cable), text


@rule(Severity.WARNING)
def shared_wire(topology: Topology) -> Iterator[Hit]:
    """Check that parallel entries in `cables` use separate physical links.

    OSPF treats two VLANs on the same physical link as redundant paths, but both VLANs fail together.
    """
    seen: dict[frozenset[End], int] = {}
    for i, cable in enumerate(topology.cables):
        wires = frozenset(end for strand in cable.strands for end in strand)
        if wires and seen.setdefault(wires, i) != i:
            yield (
                ("cables", i),
                f"{cable} and {topology.cables[seen[wires]]} share one physical link and would fail together",
            )


@rule(Severity.ERROR)
def uplink_reserved(topology: Topology) -> Iterator[Hit]:
    """Check that the uplink shares the management interface only through a bridge.

    If the uplink is a plain NIC, Incus hands the NIC to OVN, and the host's address on that NIC stops working. If the
    uplink is a bridge, Incus only attaches a veth pair, and the address keeps working. Use an existing bridge, or set
    `uplink.bridge` so that meshctl moves the NIC and its address to a new bridge. A VLAN on the management NIC
    (`uplink.vlan`) needs no bridge.
    """
    for node in topology.nodes:
        tagged = {node.uplinked.tagged, node.uplinked.plug} if node.uplinked and node.uplinked.vlan else set()
        if node.management_nic in tagged - {node.management_trunk}:
            text = f"{node.management_nic} is the management VLAN of {node.name}"
            yield ("uplink", "vlan"), f"{text}; use it as `nic` without `vlan`, or another VLAN of its parent"
        if node.lan_bridge and (why := _why_not_shareable(topology, node)):
            yield ("uplink", "nic"), f"{node.uplink_plug} is the management NIC of {node.name}; {why}"


def _why_not_shareable(topology: Topology, node: Node) -> str:
    """Return the reason why the uplink cannot share the management NIC, with advice, or "" if sharing works."""
    uplink = node.uplinked
    if topology.uplink and topology.uplink.bgp:
        return "`uplink.bgp` needs a separate NIC or `uplink.vlan`"
    if uplink and node.management_nic.startswith("wl"):
        return "a wireless NIC can't be in a bridge"
    if uplink is None and HARDWARE.fullmatch(node.management_nic):
        return "set `bridge: lan` so that meshctl moves the host's address to a new bridge, or use a second NIC"
    return ""


@rule(Severity.WARNING)
def unequal_lan_ports(topology: Topology) -> Iterator[Hit]:
    """Check that `uplink.nic` is the management NIC of all hosts or of none.

    If the LAN ports of the hosts have different names, the name of one host's LAN port can belong to a spare port on
    another host. The uplink would then use that spare port. Without `uplink.nic`, each host uses its own
    `management_nic`, or its `uplink_nic` if it has one.
    """
    nic = topology.uplink.nic if topology.uplink else None
    nodes = [node for node in topology.nodes if nic and node.uplink_plug == nic]
    sharing = [node.name for node in nodes if node.management_trunk == nic]
    others = [node.name for node in nodes if node.name not in sharing]
    if sharing and others:
        text = f"{nic} is the management NIC of {', '.join(sharing)}, but another port on {', '.join(others)}"
        advice = "delete `nic` to use each host's management NIC, and set `uplink_nic` for a host that uses another"
        yield ("uplink", "nic"), f"{text}; {advice}"


@rule(Severity.ERROR)
def bridge_name(topology: Topology) -> Iterator[Hit]:
    """Check that the uplink bridge does not have the name of a NIC.

    meshctl creates the bridge. If a NIC had the same name, creation would fail or the NIC would be mistaken for the
    bridge.
    """
    for node in topology.nodes:
        if node.uplinked and node.uplinked.bridge:
            taken = {plug.nic for plug in node.plugs} | {port.nic for port in node.own_ports}
            if node.uplinked.bridge in taken | {node.management_nic, node.uplinked.plug, node.uplinked.tagged, "lo"}:
                yield (
                    ("uplink", "bridge"),
                    f"{node.uplinked.bridge} is a NIC of {node.name}; choose a different name for the bridge",
                )
