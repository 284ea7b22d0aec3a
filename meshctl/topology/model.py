"""The topology as the rest of the program sees it: frozen, resolved, nothing left to default or to look up."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_address,
)
from pathlib import Path

from meshctl.topology.addresses import unique_local
from meshctl.topology.document import BondSection, Uplink
from meshctl.topology.settings import Settings
from meshctl.topology.storage import Disk
from meshctl.topology.timers import Timer
from meshctl.topology.values import End, RendererName


@dataclass(frozen=True, slots=True)
class Cable:
    """A cable between two hosts. Its prefix, of which `a` has the first address, is None where the mesh has no IPv4."""

    a: End
    b: End
    prefix: IPv4Network | None
    mtu: int
    cost: int | None
    switch: bool = False
    wires: tuple[tuple[End, End], ...] = ()
    """The plugs of each strand, in the order of `a` and `b`, when they are other NICs than the ends themselves."""
    bond: BondSection | None = None
    vlan: int | None = None
    shared: bool = False
    """Two of the hosts that are all on one switch: the NICs and the subnet are those of other pairs, too."""

    def __str__(self) -> str:
        return f"{self.a} <-> {self.b}"

    @property
    def strands(self) -> tuple[tuple[End, End], ...]:
        """What is plugged into what: one pair, or one for each strand of a bond."""
        return self.wires or ((self.a, self.b),)


@dataclass(frozen=True, slots=True)
class Plug:
    """A NIC that something is plugged into, and where the other end of that wire is."""

    nic: str
    mac: str | None
    peer: End


@dataclass(frozen=True, slots=True)
class Vlan:
    """A VLAN that meshctl makes on a NIC or bond."""

    id: int
    under: str


@dataclass(frozen=True, slots=True)
class Port:
    """A host's own end of a cable, with all that configuring it needs."""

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
    """The NICs of a bond, in the order of the strands."""
    bond: BondSection | None = None
    vlan: Vlan | None = None
    shared: bool = False
    """Other ports have the same NIC and address, and lead to other hosts on the same switch."""
    wire: Plug | None = None
    """The NIC under a VLAN, and where its wire leads; None where that is a bond, or `nic` itself."""

    @property
    def ip(self) -> str:
        """Its address as text; "" where cables have none."""
        return str(self.address.ip) if self.address else ""

    @property
    def peer_ip(self) -> str:
        """The other end's address as text; "" where cables have none."""
        return str(self.peer_address.ip) if self.peer_address else ""

    @property
    def reach(self) -> tuple[str, ...]:
        """What leads `ping` out of this NIC to the other end; where cables have no addresses, to whoever is there."""
        if self.peer_address:
            return ("-I", self.nic, self.peer_ip)
        return ("-L", "-I", self.nic, "ff02::1")  # all nodes on the link (RFC 4291, 2.7.1), but not this one

    @property
    def payload(self) -> int:
        """The bytes that `ping -s` wants for a packet of the MTU: without the headers of IPv4 or IPv6, and of ICMP."""
        return self.mtu - (28 if self.peer_address else 48)

    @property
    def under(self) -> str:
        """The NIC or bond that carries it: `nic` itself where there is no VLAN."""
        return self.vlan.under if self.vlan else self.nic

    @property
    def plugs(self) -> tuple[Plug, ...]:
        """The NICs that the cable's wires are plugged into."""
        return self.members or (self.wire or Plug(self.nic, self.mac, End(self.peer, self.peer_nic)),)


@dataclass(frozen=True, slots=True)
class Uplinked:
    """How a host's uplink is made of its NIC."""

    plug: str
    vlan: int | None
    bridge: str | None

    @property
    def tagged(self) -> str:
        """The NIC, or the VLAN on it."""
        return f"{self.plug}.{self.vlan}" if self.vlan else self.plug


@dataclass(frozen=True, slots=True)
class Node:
    """One host."""

    name: str
    id: int
    management: str
    """The address that it is reached by, or a DNS name."""
    management_nic: str
    loopback: IPv4Address | IPv6Address
    ports: tuple[Port, ...]
    disks: tuple[Disk, ...]
    uplink_nic: str | None
    host_key: str | None
    uplinked: Uplinked | None = None
    """How `uplink_nic` is made, where it is more than a NIC."""
    loopback6: IPv6Address | None = None
    """Its address where the mesh routes IPv6, too; `loopback` itself where it routes nothing else."""
    renderer: RendererName = "auto"
    """What keeps its links after a reboot; `auto`: what it uses already."""
    uplink_address: IPv4Interface | None = None
    """Its own address on the uplink, where it is a router."""
    uplink_address6: IPv6Interface | None = None
    """The same for IPv6."""
    pins: tuple[tuple[str, str], ...] = ()
    """NICs that are known by their MAC address: what the topology calls them, and the address."""
    vm_disks: tuple[Disk, ...] = ()
    """Disks of virtual machines, which run their OSDs; `disks` are those that the host itself has."""

    @property
    def uplink_addresses(self) -> tuple[IPv4Interface | IPv6Interface, ...]:
        """What it has on the uplink as a router."""
        return tuple(one for one in (self.uplink_address, self.uplink_address6) if one)

    @property
    def osd_disks(self) -> tuple[Disk, ...]:
        """All disks with OSDs, whoever runs these."""
        return (*self.disks, *self.vm_disks)

    @property
    def osd_count(self) -> int:
        """How many OSDs its disks have."""
        return sum(disk.osds for disk in self.osd_disks)

    @property
    def uplink_plug(self) -> str | None:
        """The NIC that the uplink's cable is plugged into."""
        return self.uplinked.plug if self.uplinked else self.uplink_nic

    @property
    def lan_bridge(self) -> str | None:
        """The bridge by which instances leave where the host has its own address on it, too; None elsewhere."""
        return self.uplink_nic if self.uplink_plug == self.management_nic else None

    @property
    def plugs(self) -> tuple[Plug, ...]:
        """The NICs that cables are plugged into, each once."""
        return tuple({plug.nic: plug for port in self.ports for plug in port.plugs}.values())

    def with_cables(self, index: Mapping[int, int]) -> "Node":
        """The same host with only these of its cables, by their old index, under their new one."""
        ports = (replace(port, cable=index[port.cable]) for port in self.ports if port.cable in index)
        return replace(self, ports=tuple(ports))

    @property
    def router_id(self) -> IPv4Address:
        """Its name in OSPF, which is written like an IPv4 address also where there are none: 0.0.0.2 for node 2."""
        return self.loopback if isinstance(self.loopback, IPv4Address) else IPv4Address(self.id)

    @property
    def management_address(self) -> IPv4Address | IPv6Address | None:
        """`management` as an address; None where it is a DNS name: only the host knows what that leads to."""
        try:
            return ip_address(self.management)
        except ValueError:
            return None


@dataclass(frozen=True)
class Topology(Settings):
    """A whole cluster. `nodes` is in order of node ids; the first one is where clusters are founded."""

    source: Path
    cluster: str
    nodes: tuple[Node, ...]
    cables: tuple[Cable, ...]
    loopbacks: IPv4Network | IPv6Network
    """The prefix of the addresses that OVN, Ceph and Incus use; `loopbacks6` where the mesh is IPv6 only."""
    links: IPv4Network | None
    """None where cables have nothing but link-local addresses."""
    loopbacks6: IPv6Network | None
    uplink: Uplink | None

    def node(self, name: str) -> Node:
        """The node of that name; KeyError if there is none."""
        for node in self.nodes:
            if node.name == name:
                return node
        raise KeyError(name)

    def without(self, name: str) -> "Topology":
        """The same cluster without a node and its cables. All others keep their addresses."""
        kept = [i for i, cable in enumerate(self.cables) if name not in {cable.a.node, cable.b.node}]
        index = {old: new for new, old in enumerate(kept)}
        nodes = (node.with_cables(index) for node in self.nodes if node.name != name)
        return replace(self, nodes=tuple(nodes), cables=tuple(self.cables[i] for i in kept))

    @property
    def families(self) -> frozenset[int]:
        """The versions of IP that the mesh routes."""
        return frozenset(prefix.version for prefix in (self.loopbacks, self.loopbacks6) if prefix)

    @property
    def prefixes(self) -> Mapping[str, IPv4Network | IPv6Network]:
        """What nothing else may use, by its key in the file's `mesh` section."""
        loopbacks = self.loopbacks if self.links else None
        stated = {"loopbacks": loopbacks, "links": self.links, "loopbacks6": self.loopbacks6}
        return {name: prefix for name, prefix in stated.items() if prefix}

    @property
    def overlay(self) -> tuple[IPv4Interface | IPv6Interface, ...]:
        """The addresses of the default OVN network's router.

        Where the uplink has IPv6 only there is no IPv4 unless it is stated: instances would try it first, in vain.
        """
        uplink, incus = self.uplink, self.incus
        alone = uplink and not uplink.gateway and "network_address" not in incus.model_fields_set
        own = unique_local(self.cluster) if uplink and uplink.gateway6 else None
        found = (None if alone else incus.network_address, incus.network_address6 or own)
        return tuple(address for address in found if address)

    @property
    def notice(self) -> float:
        """Milliseconds after which a link that dies silently is noticed: by BFD, or else by missing hellos."""
        return self.bfd.every * self.bfd.misses if self.bfd.enabled else 1000 * self.ospf.dead

    @property
    def loopback_addresses(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """Every node's loopback, in the order of `nodes`."""
        return tuple(node.loopback for node in self.nodes)

    def pool_disks(self, node: str) -> tuple[str, ...]:
        """The disks that Incus' own storage pools take on a host."""
        disks = (pool.disk(node) for pool in self.incus.storage.values())
        return tuple(disk for disk in disks if disk)

    def devices(self, node: str) -> tuple[str, ...]:
        """Everything that the cluster takes on a host: disks for OSDs, for their databases, for Incus' own pools."""
        host = self.node(node)
        visible = (*host.disks, *(disk for disk in host.vm_disks if not disk.pci))  # a PCI device leaves its host
        ceph = (path for disk in visible for path in (disk.path, disk.db) if path)
        return tuple(dict.fromkeys((*ceph, *self.pool_disks(node))))

    @property
    def vm_disks(self) -> tuple[Disk, ...]:
        """All disks whose OSDs run in virtual machines."""
        return tuple(disk for node in self.nodes for disk in node.vm_disks)

    @property
    def osd_count(self) -> int:
        """How many OSDs the whole cluster has."""
        return sum(node.osd_count for node in self.nodes)

    @property
    def replicas(self) -> int:
        """Copies of every object: as stated, or 3, or fewer where fewer nodes have disks."""
        with_disks = sum(1 for node in self.nodes if node.osd_disks)
        return self.ceph.replicas or max(1, min(3, with_disks))

    @property
    def can_heal(self) -> bool:
        """Whether quorums and data outlive a host, and a host that is evacuated still has its OSDs."""
        return len(self.nodes) > 2 and self.replicas > 1 and not self.vm_disks  # noqa: PLR2004  (a majority)

    @property
    def heals(self) -> bool:
        """Whether instances of a host that is lost start on the others."""
        return self.can_heal and self.incus.healing is not False

    @property
    def ups_address(self) -> str:
        """The UPS as NUT's clients name it, or an empty text."""
        if not (ups := self.ups):
            return ""
        server = str(self.node(ups.host).loopback if ups.host else ups.server)
        return f"{ups.name}@[{server}]:{ups.port}" if ":" in server else f"{ups.name}@{server}:{ups.port}"

    @property
    def timers(self) -> dict[str, Timer]:
        """What the hosts do by themselves, by key, in the order in which they do it."""
        stated = {"backup": self.backup, "renewal": self.renewal, "reboot": self.reboot}
        return {name: one for name, one in stated.items() if one}
