"""Resolve a validated document into a Topology by assigning node ids, addresses and cable ends."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, fields
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from itertools import combinations
from pathlib import Path

from meshctl.topology.addresses import PARALLEL, ends, link_prefix, loopback, loopback6, node_ids
from meshctl.topology.document import CableSection, Document, NodeSection
from meshctl.topology.model import Cable, Node, Plug, Port, Topology, Uplinked, Vlan
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.settings import Incus, Settings
from meshctl.topology.values import End

MOST_ON_SWITCH = 45
"""The maximum number of hosts on a shared switch.

Each pair of hosts on the switch is modelled as one cable, and the number of cables in a topology is limited.
"""

ROUTERS_BRIDGE = "br-uplink"
"""The default bridge for the uplink addresses of hosts that are BGP routers."""

LONGEST_NIC = 15
"""The maximum length of an interface name: IFNAMSIZ without the terminating zero (linux/if.h)."""

_NO_PREFIX = "set 'loopbacks' and 'links', or 'loopbacks6' for a mesh that is IPv6 only"


class Fault(Exception):  # noqa: N818  (internal, always translated by the loader)
    """The document cannot be resolved. `findings` contains the YAML path and the message of each error."""

    def __init__(self, findings: list[tuple[YamlPath, str]]) -> None:
        super().__init__(findings)
        self.findings = findings


def resolve(document: Document, source: Path) -> Topology:
    """Assign node ids and addresses, and connect the cables. Raises Fault with every error that is found."""
    return _Resolver(document).topology(source)


@dataclass(frozen=True, slots=True)
class _AddressedCable:
    """A cable with the address of each end."""

    cable: Cable
    addresses: Mapping[End, IPv4Interface | None]


class _Resolver:
    """A resolver for one document, which collects all errors so that they can be reported together."""

    def __init__(self, document: Document) -> None:
        self.doc = document
        self.faults: list[tuple[YamlPath, str]] = []
        self.ids = node_ids({name: section.id for name, section in document.nodes.items()})

    def topology(self, source: Path) -> Topology:
        prefix = self._prefix()
        strung = [*self._cables(), *self._segment()]
        loopbacks = {name: self._loopback(name) for name in self.doc.nodes}
        self._check_loopbacks6()
        self._check_routers()
        self._check_voters()
        for name, section in self.doc.nodes.items():
            if uplinked := self._uplinked(section):
                self._tagged(uplinked.plug, uplinked.vlan, ("nodes", name))
        if self.faults:
            raise Fault(self.faults)
        nodes = [self._node(name, address, strung) for name, address in loopbacks.items() if address]
        doc = self.doc
        return Topology(
            source=source,
            cluster=doc.cluster,
            nodes=tuple(sorted(nodes, key=lambda n: n.id)),
            cables=tuple(one.cable for one in strung),
            loopbacks=prefix,
            links=doc.mesh.links,
            loopbacks6=doc.mesh.loopbacks6,
            uplink=doc.uplink,
            **{section.name: getattr(doc, section.name) for section in fields(Settings)}
            | {"incus": self._incus(source)},
        )

    def _incus(self, source: Path) -> Incus:
        """Return the `incus` section with certificate file names replaced by the certificates."""
        incus = self.doc.incus
        read = {name: one.read(source.parent) for name, one in incus.certificates.items()}
        return incus.model_copy(update={"certificates": read}) if read else incus

    def _prefix(self) -> IPv4Network | IPv6Network:
        """Return the loopback prefix that services use. Raises Fault if the `mesh` section is incomplete."""
        mesh = self.doc.mesh
        if mesh.loopbacks and mesh.links:
            return mesh.loopbacks
        if mesh.loopbacks6 and not mesh.loopbacks and not mesh.links:
            return mesh.loopbacks6
        missing, there = ("loopbacks", "links") if mesh.links else ("links", "loopbacks")
        if mesh.loopbacks6:
            text = f"set {missing!r} as well, or remove {there!r} for a mesh that is IPv6 only"
        else:
            text = f"the key {missing!r} is missing here" if mesh.loopbacks or mesh.links else _NO_PREFIX
        raise Fault([(("mesh",), text)])

    def _cables(self) -> list[_AddressedCable]:
        parallel: Counter[tuple[int, int]] = Counter()
        strung = []
        for i, section in enumerate(self.doc.cables):
            plugs = section.cable
            if not self._connects(plugs, ("cables", i)):
                continue
            low, high = sorted(self.ids[end.node] for end in plugs)
            addresses = self._addresses(section, plugs, (low, high, parallel[low, high]), ("cables", i))
            parallel[low, high] += 1
            tagged = [End(end.node, self._tagged(end.nic, section.vlan, ("cables", i))) for end in plugs]
            if addresses:
                in_order = sorted(zip(plugs, tagged, strict=True), key=lambda pair: self.ids[pair[0].node])
                (one, a), (two, b) = in_order
                mtu = section.mtu or self.doc.mesh.mtu
                wires = _wires(section, plugs, swapped=one != plugs[0]) or (((one, two),) if section.vlan else ())
                address = addresses[one]
                prefix = address.network if address else None
                cable = Cable(a, b, prefix, mtu, section.cost, section.switch, wires, section.bond, section.vlan)
                strung.append(_AddressedCable(cable, {a: addresses[one], b: addresses[two]}))
        return strung

    def _segment(self) -> list[_AddressedCable]:
        """Return a cable for each pair of hosts on the shared switch. These cables share NICs and a subnet."""
        section = self.doc.segment
        if section is None:
            return []
        if self.doc.mesh.links is None:
            self.faults.append((("segment",), "hosts on one switch need IPv4; set mesh.loopbacks and mesh.links"))
            return []
        prefix = section.prefix or (None if self.doc.cables else self.doc.mesh.links)
        if prefix is None:
            self.faults.append((("segment",), "set `prefix:` for the segment, because the cables use mesh.links"))
            return []
        if len(self.doc.nodes) > MOST_ON_SWITCH:
            self.faults.append((("segment",), f"more than {MOST_ON_SWITCH} hosts on one switch are not supported"))
            return []
        plugs = {
            End(name, node.segment_nic or section.nic): self._on_segment(name, prefix)
            for name, node in sorted(self.doc.nodes.items(), key=lambda entry: self.ids[entry[0]])
        }
        found = {end: address for end, address in plugs.items() if address}
        mtu = section.mtu or self.doc.mesh.mtu
        return [
            _AddressedCable(
                Cable(a, b, prefix, mtu, section.cost, switch=True, shared=True), {a: found[a], b: found[b]}
            )
            for a, b in combinations(found, 2)
        ]

    def _on_segment(self, name: str, prefix: IPv4Network) -> IPv4Interface | None:
        if 0 < self.ids[name] < prefix.num_addresses - 1:
            return IPv4Interface(f"{prefix[self.ids[name]]}/{prefix.prefixlen}")
        self.faults.append(
            (("nodes", name), f"{prefix} has no address for node id {self.ids[name]}; use a larger prefix")
        )
        return None

    def _tagged(self, nic: str, vlan: int | None, where: YamlPath) -> str:
        """Return the conventional name of a VLAN interface, and record an error if the name is too long."""
        name = f"{nic}.{vlan}" if vlan else nic
        if len(name) > LONGEST_NIC:
            self.faults.append(
                (where, f"the VLAN {name} has a longer name than Linux allows ({LONGEST_NIC} characters); rename {nic}")
            )
        return name

    def _connects(self, plugs: tuple[End, End], where: YamlPath) -> bool:
        """Check that a cable connects two different, existing hosts, and record an error if it does not."""
        a, b = plugs
        unknown = next((end.node for end in plugs if end.node not in self.doc.nodes), None)
        if unknown:
            known = ", ".join(list(self.doc.nodes)[:10])
            self.faults.append((where, f"there is no node {unknown!r}; known: {known}"))
        elif a.node == b.node:
            self.faults.append((where, f"both ends of the cable are on {a.node}"))
        return not unknown and a.node != b.node

    def _addresses(
        self, section: CableSection, plugs: tuple[End, End], slot: tuple[int, int, int], where: YamlPath
    ) -> Mapping[End, IPv4Interface | None] | None:
        """Return the addresses of a cable's ends, ordered by node id. The ends of unnumbered cables map to None."""
        if self.doc.mesh.links is None:
            return self._unnumbered(section, plugs, where)
        if section.addresses and section.prefix:
            self.faults.append((where, "set `prefix` or `addresses`, not both"))
            return None
        in_order = sorted(plugs, key=lambda end: self.ids[end.node])
        if section.addresses:
            configured = dict(zip(plugs, section.addresses, strict=True))
            return {end: configured[end] for end in in_order}
        prefix = section.prefix or link_prefix(self.doc.mesh.links, *slot)
        if prefix is None or prefix.prefixlen not in {30, 31}:
            self.faults.append((where, self._no_prefix(section, slot)))
            return None
        hosts = [IPv4Interface(f"{address}/{prefix.prefixlen}") for address in ends(prefix)]
        return dict(zip(in_order, hosts, strict=True))

    def _unnumbered(self, section: CableSection, plugs: tuple[End, End], where: YamlPath) -> Mapping[End, None]:
        if section.addresses or section.prefix:
            key = "prefix" if section.prefix else "addresses"
            self.faults.append(((*where, key), "this mesh is IPv6 only, so its cables cannot have IPv4 addresses"))
        return dict.fromkeys(plugs)

    def _no_prefix(self, section: CableSection, slot: tuple[int, int, int]) -> str:
        if section.prefix:
            return f"the prefix of a cable must be a /30 or /31; found {section.prefix}"
        low, high, parallel = slot
        reason = (
            f"there are more than {PARALLEL} cables between two nodes"
            if parallel >= PARALLEL
            else f"mesh.links {self.doc.mesh.links} has no /30 left for nodes {low} and {high}"
        )
        return f"{reason}; set `prefix:` for this cable or use a larger mesh.links"

    def _loopback(self, name: str) -> IPv4Address | IPv6Address | None:
        configured, prefix = self.doc.nodes[name].loopback, self.doc.mesh.loopbacks
        if prefix is None:
            if configured:
                self.faults.append((("nodes", name, "loopback"), "this mesh is IPv6 only; set `loopback6` instead"))
            return self._loopback6(name)
        address = configured or loopback(prefix, self.ids[name])
        if address is None:
            text = f"mesh.loopbacks {prefix} has no address for node id {self.ids[name]}"
            self.faults.append((("nodes", name), f"{text}; set `loopback:` or use a larger prefix"))
        return address

    def _loopback6(self, name: str) -> IPv6Address | None:
        prefix = self.doc.mesh.loopbacks6
        return (self.doc.nodes[name].loopback6 or loopback6(prefix, self.ids[name])) if prefix else None

    def _check_loopbacks6(self) -> None:
        prefix = self.doc.mesh.loopbacks6
        for name, section in self.doc.nodes.items():
            if section.loopback6 and not prefix:
                self.faults.append(
                    (("nodes", name, "loopback6"), "set mesh.loopbacks6 to the prefix that contains this address")
                )
            elif prefix and not self._loopback6(name):
                text = f"mesh.loopbacks6 {prefix} has no address for node id {self.ids[name]}; use a larger prefix"
                self.faults.append((("nodes", name), text))

    def _on_uplink(self, name: str) -> IPv4Interface | None:
        """Return the host's IPv4 address on the uplink, or None if `bgp.hosts` is unset or has no address for it."""
        if self.doc.uplink is None or self.doc.uplink.bgp is None:
            return None
        network = self.doc.uplink.gateway4.network
        address = loopback(self.doc.uplink.bgp.hosts, self.ids[name])
        return IPv4Interface(f"{address}/{network.prefixlen}") if address and address in network else None

    def _on_uplink6(self, name: str) -> IPv6Interface | None:
        """Return the host's IPv6 address on the uplink, or None if `bgp.hosts6` is unset or has no address for it."""
        uplink = self.doc.uplink
        if uplink is None or uplink.bgp is None or uplink.bgp.hosts6 is None or uplink.gateway6 is None:
            return None
        network, address = uplink.gateway6.network, loopback6(uplink.bgp.hosts6, self.ids[name])
        return IPv6Interface(f"{address}/{network.prefixlen}") if address and address in network else None

    def _check_voters(self) -> None:
        for i, name in enumerate(self.doc.voters or ()):
            if name not in self.doc.nodes:
                known = ", ".join(list(self.doc.nodes)[:10])
                self.faults.append((("voters", i), f"there is no node {name!r}; known: {known}"))

    def _check_routers(self) -> None:
        if self.doc.uplink and self.doc.uplink.bgp:
            hosts, network = self.doc.uplink.bgp.hosts, self.doc.uplink.gateway4.network
            for name in self.doc.nodes:
                if not self._on_uplink(name):
                    text = f"{hosts} has no address in {network} for {name}, whose id is {self.ids[name]}"
                    self.faults.append((("uplink", "bgp", "hosts"), text))

    def _uplinked(self, section: NodeSection) -> Uplinked | None:
        if self.doc.uplink is None:
            return None
        # Incus takes over a plain NIC, but it leaves a bridge and the host's address on that bridge intact.
        bridge = self.doc.uplink.bridge or (ROUTERS_BRIDGE if self.doc.uplink.bgp else None)
        return Uplinked(section.uplink_nic or self.doc.uplink.nic, self.doc.uplink.vlan, bridge)

    def _node(self, name: str, address: IPv4Address | IPv6Address, strung: list[_AddressedCable]) -> Node:
        section = self.doc.nodes[name]
        uplinked = self._uplinked(section)
        return Node(
            name=name,
            id=self.ids[name],
            management=str(section.address),
            management_nic=section.management_nic,
            loopback=address,
            loopback6=self._loopback6(name),
            ports=tuple(
                _port(section, i, one, own)
                for i, one in enumerate(strung)
                for own in (one.cable.a, one.cable.b)
                if own.node == name
            ),
            disks=tuple(disk for disk in section.disks if not disk.vm),
            vm_disks=tuple(disk for disk in section.disks if disk.vm),
            uplink_nic=(uplinked.bridge or uplinked.tagged) if uplinked else None,
            uplinked=uplinked if uplinked and (uplinked.bridge or uplinked.vlan) else None,
            host_key=section.host_key,
            witness=section.witness,
            voter=self.doc.voters is None or name in self.doc.voters,
            runs_instances=section.instances and not section.witness,
            renderer=section.renderer or self.doc.mesh.renderer,
            uplink_address=self._on_uplink(name),
            uplink_address6=self._on_uplink6(name),
            pins=tuple((nic, mac) for nic, mac in section.macs.items() if nic != section.management_nic),
        )


def _wires(section: CableSection, plugs: tuple[End, End], *, swapped: bool) -> tuple[tuple[End, End], ...]:
    """Return the member links of a bond as pairs of NICs. The NIC at end `a` of the cable comes first in each pair."""
    pairs = section.bond.strands if section.bond else ()
    wires = ((End(plugs[0].node, one), End(plugs[1].node, two)) for one, two in pairs)
    return tuple((b, a) if swapped else (a, b) for a, b in wires)


def _port(section: NodeSection, index: int, strung: _AddressedCable, own: End) -> Port:
    cable = strung.cable
    peer = cable.b if own == cable.a else cable.a
    wires = tuple(Plug(one.nic, section.macs.get(one.nic), other) for one, other in _wires_from(own, cable))
    return Port(
        nic=own.nic,
        mac=None if cable.vlan else section.macs.get(own.nic),
        address=strung.addresses[own],
        mtu=cable.mtu,
        cost=cable.cost,
        peer=peer.node,
        peer_nic=peer.nic,
        peer_address=strung.addresses[peer],
        cable=index,
        members=wires if cable.bond else (),
        bond=cable.bond,
        vlan=Vlan(cable.vlan, own.nic.removesuffix(f".{cable.vlan}")) if cable.vlan else None,
        shared=cable.shared,
        wire=wires[0] if wires and not cable.bond else None,
    )


def _wires_from(own: End, cable: Cable) -> list[tuple[End, End]]:
    """Return the physical links of a bond or VLAN as (local NIC, remote NIC). `own` is the local end of the cable."""
    return [(a, b) if own == cable.a else (b, a) for a, b in cable.wires]
