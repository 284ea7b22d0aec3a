"""Lint rules for bonded cables."""

import re
from collections.abc import Iterator

from meshctl.topology.document import LanBond
from meshctl.topology.interfaces import on_other_parent, vlan_parent
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Node, Topology

_GROUPED = {"802.3ad": "an LACP group", "balance-rr": "a static group", "balance-xor": "a static group"}
"""The bonding modes that use one MAC address on several ports, with the port group that a switch needs for each."""

_ONE_SIDED = frozenset({"balance-tlb", "balance-alb"})

_LAN_BOND_NAME = re.compile(r"bond[^.]*(\.[1-9][0-9]*)?")


@rule(Severity.ERROR)
def bond_name(topology: Topology) -> Iterator[Hit]:
    """Check that a bond does not have the name of a NIC.

    meshctl creates the bond. If a NIC had the same name, creation would fail or the NIC would be mistaken for the bond.
    """
    for i, cable in enumerate(topology.cables):
        for end in (cable.a, cable.b) if cable.bond else ():
            node = topology.node(end.node)
            taken = {plug.nic for plug in node.plugs} | {node.management_nic, node.uplink_nic, "lo"}
            if end.nic in taken:
                yield ("cables", i), f"{end} is a NIC; choose a different name for the bond, such as bond{i}"


@rule(Severity.ERROR)
def bond_min_links(topology: Topology) -> Iterator[Hit]:
    """Check that a bond has at least as many member links as `min_links` requires.

    With fewer member links, the bond never gets a carrier, even if every link works.
    """
    for i, cable in enumerate(topology.cables):
        if cable.bond and cable.bond.min_links > len(cable.strands):
            text = f"min_links is {cable.bond.min_links}, but the bond has only {len(cable.strands)} member links"
            yield ("cables", i, "bond"), text


@rule(Severity.WARNING)
def bond_of_one(topology: Topology) -> Iterator[Hit]:
    """Check that a bond has more than one member link.

    A bond with a single link adds complexity but no redundancy.
    """
    for i, cable in enumerate(topology.cables):
        if cable.bond and len(cable.strands) == 1:
            yield ("cables", i, "bond"), f"the bond {cable} has only one member link"


@rule(Severity.WARNING)
def bond_mode_direct(topology: Topology) -> Iterator[Hit]:
    """Check that the bonding mode suits a connection between two hosts.

    `balance-tlb` and `balance-alb` are designed for a switch, and use ARP replies to direct traffic to a port. If the
    other end is a bond instead, that bond drops the packets that arrive on its inactive member links. `balance-rr`
    reorders packets, which TCP treats as packet loss.
    """
    for i, cable in enumerate(topology.cables):
        if cable.bond and cable.bond.mode in _ONE_SIDED and not cable.switch:
            yield (
                ("cables", i, "bond"),
                (
                    f"{cable.bond.mode} is designed for switches; between hosts, use 802.3ad to spread "
                    "traffic over all member links"
                ),
            )
        elif cable.bond and cable.bond.mode == "balance-rr":
            yield ("cables", i, "bond"), "balance-rr delivers packets out of order; 802.3ad does not"


@rule(Severity.WARNING)
def bond_through_switch(topology: Topology) -> Iterator[Hit]:
    """Check whether a bond that is connected to a switch needs a link aggregation group on that switch.

    Without such a group, the switch sees the bond's MAC address on several ports. The switch then sends all traffic for
    the bond to the port where it last saw the address. LACP also cannot aggregate the links.
    """
    for i, cable in enumerate(topology.cables):
        if cable.bond and cable.switch and cable.bond.mode in _GROUPED:
            text = f"{cable.bond.mode} needs {_GROUPED[cable.bond.mode]} on the switch for each end of {cable}"
            yield ("cables", i, "bond"), text


@rule(Severity.ERROR)
def lan_bond(topology: Topology) -> Iterator[Hit]:
    """Check that a host with `bond` names that bond as its `management_nic`, and uses the members for nothing else.

    The bond takes the place of its members. It has the host's address, and it carries the VLANs and the bridge.
    """
    for node in topology.nodes:
        if node.bond:
            yield from ((("nodes", node.name, "bond"), text) for text in _lan_bond_faults(node, node.bond))


@rule(Severity.WARNING)
def bond_under_bridge(topology: Topology) -> Iterator[Hit]:
    """Check that the bond below the LAN's bridge keeps the addresses and the order of the instances' frames.

    `balance-tlb` and `balance-alb` replace the source address of frames, and `balance-rr` reorders them.
    """
    for node in topology.nodes:
        if node.bond and node.management_bridge and node.bond.mode in {*_ONE_SIDED, "balance-rr"}:
            text = f"{node.bond.mode} can cut off the instances in the LAN; use 802.3ad or active-backup"
            yield ("nodes", node.name, "bond"), text


def _lan_bond_faults(node: Node, bond: LanBond) -> Iterator[str]:
    name = node.management_trunk
    if not _LAN_BOND_NAME.fullmatch(node.management_nic):
        example = on_other_parent(node.management_nic, "bond0")
        yield f"`management_nic` must name the bond, and begin with `bond`; write `management_nic: {example}`"
        return
    if bond.min_links > len(bond.nics):
        yield f"min_links is {bond.min_links}, but `nics` lists only {len(bond.nics)}"
    used = {*(plug.nic for plug in node.plugs), *(one.parent for one in node.attachments), node.uplink_plug or ""}
    for nic in dict.fromkeys(bond.nics):
        if bond.nics.count(nic) > 1:
            yield f"{nic} is listed twice"
        elif nic in {name, "lo"} or "." in nic or nic.startswith("wl"):
            yield f"{nic} cannot be a member of {name}; list only wired NICs"
        elif nic in map(vlan_parent, used):
            yield f"{nic} is a member of {name}; write {name} wherever else the topology names {nic} for {node.name}"
