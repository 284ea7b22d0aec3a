"""Derive a host's network devices, with their addresses and MTUs, from the topology.

The result does not depend on the program that configures the host's network.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Interface, IPv6Interface

from meshctl.services.network.bonds import bond_options
from meshctl.topology import Node, Port
from meshctl.topology.cabling import Vlan
from meshctl.topology.document import BondSection

ETHERNET = 1500
"""The default Ethernet MTU. It is set explicitly on the uplink VLAN, which might otherwise inherit jumbo frames."""


class Kind(StrEnum):
    """The type of a network device."""

    LOOPBACK = "loopback"
    NIC = "nic"
    BOND = "bond"
    VLAN = "vlan"
    BRIDGE = "bridge"


@dataclass(frozen=True, slots=True)
class Origin:
    """The owner's definition of a device."""

    kind: Kind
    name: str
    """The device's netplan id, or the name of its .network file."""


@dataclass(frozen=True, slots=True)
class Device:
    """The configuration of one interface. Fields that do not apply to its `kind` are None or empty."""

    name: str
    kind: Kind
    purpose: str
    """A description of the device, which is written as a comment into its configuration file."""
    mtu: int | None = None
    mac: str | None = None
    addresses: tuple[IPv4Interface | IPv6Interface, ...] = ()
    routed: bool = False
    """Whether the device carries mesh traffic and needs link-local IPv6, forwarding and asymmetric routing."""
    master: str | None = None
    """The bond or bridge that the device belongs to. A member has no address."""
    members: tuple[str, ...] = ()
    bond: BondSection | None = None
    vlan: Vlan | None = None
    carries: tuple[str, ...] = ()
    """The names of the VLAN interfaces on this device."""
    origin: Origin | None = None
    """The owner's definition of the device, if it has one. meshctl's files then only add settings to it."""

    @property
    def virtual(self) -> bool:
        """Whether the device is a bond, VLAN or bridge."""
        return self.kind not in {Kind.LOOPBACK, Kind.NIC}

    @property
    def bare(self) -> bool:
        """Whether the device only needs to be brought up, so that a different role can use it.

        Such a device has no addresses or VLANs and does not belong to a bond or bridge.
        """
        return not (self.addresses or self.routed or self.master or self.carries or self.kind is Kind.LOOPBACK)

    @property
    def primary(self) -> str | None:
        """The preferred member of an active-backup bond. Both ends must prefer the same physical link."""
        return self.members[0] if self.bond and self.bond.mode == "active-backup" else None


def devices(node: Node) -> tuple[Device, ...]:
    """Return the devices that meshctl configures on a node, parents first, without the management NIC."""
    found: dict[str, Device] = {}
    for device in (_loopback(node), *(one for port in node.own_ports for one in _port(node, port)), *_uplink(node)):
        known = found.get(device.name)
        found[device.name] = _merged(known, device) if known else device
    lowest = [name for name, device in found.items() if not device.virtual]
    bonds = [name for name, device in found.items() if device.bond]
    return tuple(found[name] for name in dict.fromkeys((*lowest, *bonds, *found)))


def _merged(one: Device, other: Device) -> Device:
    """Merge two definitions of a NIC or bond that several networks share, keeping all VLANs and the larger MTU."""
    best = other if other.addresses or other.routed else one
    return replace(
        best, mtu=max((mtu for mtu in (one.mtu, other.mtu) if mtu), default=None), master=one.master or other.master,
        carries=tuple(dict.fromkeys((*one.carries, *other.carries))),
    )  # fmt: skip


def _loopback(node: Node) -> Device:
    what = f"the address of {node.name} that no cable takes down"
    six = (IPv6Interface(node.loopback6),) if node.loopback6 else ()
    four = (IPv4Interface(node.loopback),) if isinstance(node.loopback, IPv4Address) else ()
    return Device("lo", Kind.LOOPBACK, what, addresses=(*four, *six))


def _port(node: Node, port: Port) -> Iterable[Device]:
    cable = f"the cable {node.name}:{port.nic} <-> {port.peer}:{port.peer_nic}"
    # FRR runs IPv4 over an unnumbered cable if its ends have a copy of the loopback address.
    borrowed = (IPv4Interface(node.loopback),) if isinstance(node.loopback, IPv4Address) else ()
    addresses = (port.address,) if port.address else borrowed
    if port.shared and port.address:
        cable = f"the switch of all hosts, {port.address.network}"
    if port.on_management:
        yield Device(port.nic, Kind.VLAN, cable, port.mtu, addresses=addresses, routed=True, vlan=port.vlan)
        return
    for plug in port.members:
        yield Device(plug.nic, Kind.NIC, f"a strand, to {plug.peer}, of {cable}", port.mtu, master=port.under)
    members = tuple(plug.nic for plug in port.members)
    kind = Kind.BOND if port.bond else Kind.NIC
    own = Device(port.under, kind, cable, port.mtu, port.plugs[0].mac if not members else None,
                 members=members, bond=port.bond)  # fmt: skip
    if port.vlan:
        yield replace(own, purpose="what VLANs are on", carries=(port.nic,))
        yield Device(port.nic, Kind.VLAN, cable, port.mtu, addresses=addresses, routed=True, vlan=port.vlan)
    else:
        yield replace(own, addresses=addresses, routed=True)


def _uplink(node: Node) -> Iterable[Device]:
    if node.lan_bridge:
        return  # That bridge has the host's management address, so this role does not configure it.
    if node.uplink_stub:
        yield Device(node.uplink_stub, Kind.BRIDGE, "Incus, which needs an uplink interface even on a witness")
    own = node.uplink_addresses
    what = f"the uplink of the OVN routers; {'this host is a router, too' if own else 'up, without an address'}"
    uplink = node.uplinked
    if uplink is None:
        if node.uplink_nic:
            yield Device(node.uplink_nic, Kind.NIC, what)
        return
    if uplink.vlan:
        if uplink.plug != node.management_trunk:
            yield Device(uplink.plug, Kind.NIC, "what VLANs are on", carries=(uplink.tagged,))
        yield Device(
            uplink.tagged, Kind.VLAN, what, ETHERNET, vlan=Vlan(uplink.vlan, uplink.plug), master=uplink.bridge
        )
    else:
        yield Device(uplink.plug, Kind.NIC, what, master=uplink.bridge)
    if uplink.bridge:
        yield Device(uplink.bridge, Kind.BRIDGE, what, addresses=own, members=(uplink.tagged,))


def options(device: Device) -> tuple[tuple[str, str], ...]:
    """Return a device's settings as `ip link` options, with a bond's mode first."""
    if device.vlan:
        return (("id", str(device.vlan.id)),)
    if device.kind is Kind.BRIDGE:
        return (("stp_state", "0"),)
    return bond_options(device.bond) if device.bond else ()
