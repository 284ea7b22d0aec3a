"""The resolved cables of a topology, and the interfaces at which they end."""

from dataclasses import dataclass
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
)

from meshctl.topology.document import BondSection
from meshctl.topology.values import End


@dataclass(frozen=True, slots=True)
class Cable:
    """A cable between two hosts. End `a` has the first address of `prefix`, which is None without a subnet."""

    a: End
    b: End
    prefix: IPv4Network | None
    mtu: int
    cost: int | None
    switch: bool = False
    wires: tuple[tuple[End, End], ...] = ()
    """The pairs of physical NICs that carry the cable, if its ends are bonds or VLANs. Each pair starts at end `a`."""
    bond: BondSection | None = None
    vlan: int | None = None
    shared: bool = False
    """Whether this connection runs through the shared switch, where all connections use the same NICs and subnet."""
    on_management: bool = False
    """Whether this connection uses the management NICs, with or without a VLAN."""

    def __str__(self) -> str:
        return f"{self.a} <-> {self.b}"

    @property
    def label(self) -> str:
        """The name of the cable in metrics and alerts, which does not depend on the order of its ends."""
        return " - ".join(sorted([str(self.a), str(self.b)]))

    @property
    def strands(self) -> tuple[tuple[End, End], ...]:
        """The pairs of physically connected NICs: one pair for a plain cable, or one for each member link of a bond.

        The management NICs are not part of the mesh's cabling, so a connection over them has no pairs.
        """
        return () if self.on_management else self.wires or ((self.a, self.b),)


@dataclass(frozen=True, slots=True)
class Plug:
    """A physical NIC, and the NIC at the other end of its cable."""

    nic: str
    mac: str | None
    peer: End


@dataclass(frozen=True, slots=True)
class Vlan:
    """A VLAN that meshctl creates on a NIC or bond."""

    id: int
    under: str


@dataclass(frozen=True, slots=True)
class Port:
    """A host's end of a cable, with everything that is needed to configure it."""

    nic: str
    mac: str | None
    address: IPv4Interface | None
    mtu: int
    cost: int | None
    peer: str
    peer_nic: str
    peer_address: IPv4Interface | None
    cable: int
    """Index into the topology's `cables`."""
    members: tuple[Plug, ...] = ()
    """The member NICs of the bond, in the order of the `strands` list in the topology."""
    bond: BondSection | None = None
    vlan: Vlan | None = None
    shared: bool = False
    """Whether the port is on the shared switch, where a host uses one NIC and one address to reach all its peers."""
    wire: Plug | None = None
    """The parent NIC of the port's VLAN, or None if the port has no VLAN or uses a bond."""
    on_management: bool = False
    """Whether the port uses the management NIC, with or without a VLAN."""
    peer_loopback: IPv4Address | IPv6Address | None = None

    @property
    def in_lan(self) -> bool:
        """Whether the port is the management interface itself. Its `address` is then the management address."""
        return self.on_management and not self.vlan

    @property
    def neighbour(self) -> str:
        """The address by which IPv4 routing knows the peer. On an unnumbered cable, this is the peer's loopback."""
        return self.peer_ip or str(self.peer_loopback)

    @property
    def ip(self) -> str:
        """The port's address as text, or "" if the cable is unnumbered."""
        return str(self.address.ip) if self.address else ""

    @property
    def peer_ip(self) -> str:
        """The peer's address as text, or "" if the cable is unnumbered."""
        return str(self.peer_address.ip) if self.peer_address else ""

    @property
    def reach(self) -> tuple[str, ...]:
        """The `ping` arguments that reach the peer through this NIC.

        Multicast is used if the cable has no addresses.
        """
        if self.peer_address:
            return ("-I", self.nic, self.peer_ip)
        return ("-L", "-I", self.nic, "ff02::1")  # all nodes on the link (RFC 4291, 2.7.1), but not this one

    @property
    def payload(self) -> int:
        """The payload size for `ping -s` that fills a packet: the MTU minus the IP and ICMP headers."""
        return self.mtu - (28 if self.peer_address else 48)

    @property
    def under(self) -> str:
        """The parent NIC or bond of the port's VLAN, or `nic` if the port has no VLAN."""
        return self.vlan.under if self.vlan else self.nic

    @property
    def plugs(self) -> tuple[Plug, ...]:
        """The physical NICs that this port uses, other than the management NIC."""
        if self.on_management:
            return ()
        return self.members or (self.wire or Plug(self.nic, self.mac, End(self.peer, self.peer_nic)),)


@dataclass(frozen=True, slots=True)
class Uplinked:
    """The interfaces that form a host's uplink: a NIC, an optional VLAN and an optional bridge."""

    plug: str
    vlan: int | None
    bridge: str | None

    @property
    def tagged(self) -> str:
        """The name of the VLAN interface, or of the NIC if there is no VLAN."""
        return f"{self.plug}.{self.vlan}" if self.vlan else self.plug


@dataclass(frozen=True, slots=True)
class Attachment:
    """The interface, and the VLAN on it, through which a `lan` or `macvlan` network leaves a host."""

    network: str
    parent: str
    vlan: int | None
