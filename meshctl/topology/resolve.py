"""Resolve a validated document into a Topology by assigning node ids, addresses and cable ends."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, fields
from functools import cached_property, partial
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from itertools import combinations
from pathlib import Path

from meshctl.topology import sharing
from meshctl.topology.addresses import PARALLEL, ends, link_prefix, loopback, loopback6, node_ids
from meshctl.topology.backends import with_backend_addresses
from meshctl.topology.cabling import Cable, Plug, Port, Vlan
from meshctl.topology.default_names import replacement_names
from meshctl.topology.document import CableSection, Document, NodeSection, SegmentSection
from meshctl.topology.incus_section import Incus
from meshctl.topology.interfaces import vlan_parent
from meshctl.topology.model import Node, Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.settings import Settings
from meshctl.topology.values import End

MOST_ON_SWITCH = 45
"""The maximum number of hosts on a shared switch.

Each pair of hosts on the switch is modelled as one cable, and the number of cables in a topology is limited.
"""

MANAGEMENT_COST = 2000
"""The default OSPF cost of the management NIC. It exceeds the cost of a detour over several gigabit cables."""

ETHERNET_MTU = 1500

LONGEST_NIC = 15
"""The maximum length of an interface name: IFNAMSIZ without the terminating zero (linux/if.h)."""

Loopbacks = Mapping[str, IPv4Address | IPv6Address]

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
        for name in self.doc.nodes:
            if uplinked := sharing.uplink_interfaces(self.doc, name):
                self._tagged(uplinked.plug, uplinked.vlan, ("nodes", name))
        if self.faults:
            raise Fault(self.faults)
        addresses = {name: address for name, address in loopbacks.items() if address}
        nodes = [self._node(name, addresses, strung) for name in addresses]
        doc = self.doc
        settings = {section.name: getattr(doc, section.name) for section in fields(Settings)}
        settings["incus"] = self._incus(source)
        return Topology(
            source=source,
            cluster=doc.cluster,
            nodes=tuple(sorted(nodes, key=lambda n: n.id)),
            cables=tuple(one.cable for one in strung),
            loopbacks=prefix,
            links=doc.mesh.links,
            loopbacks6=doc.mesh.loopbacks6,
            uplink=doc.uplink,
            **settings,
        )

    def _incus(self, source: Path) -> Incus:
        """Return the `incus` section with certificates instead of their file names, and without name collisions."""
        incus = with_backend_addresses(self.doc.incus.model_copy(update=replacement_names(self.doc)))
        read = {name: one.read(source.parent) for name, one in incus.certificates.items()}
        return incus.model_copy(update={"certificates": read}) if read else incus

    def _prefix(self) -> IPv4Network | IPv6Network:
        """Return the loopback prefix that services use. Raises Fault if the `mesh` section is incomplete."""
        mesh = self.doc.mesh
        if mesh.loopbacks:
            return mesh.loopbacks
        if mesh.loopbacks6 and not mesh.links:
            return mesh.loopbacks6
        if mesh.loopbacks6:
            text = "set 'loopbacks' as well, or remove 'links' for a mesh that is IPv6 only"
        else:
            text = "the key 'loopbacks' is missing here" if mesh.links else _NO_PREFIX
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
        nodes = sorted(self.doc.nodes.items(), key=lambda entry: self.ids[entry[0]])
        plugs = [End(name, node.segment_nic or section.nic) for name, node in nodes]
        management = [end for end in plugs if end.nic == self._management_nic(end.node, section.vlan)]
        if fault := self._segment_fault(section, plugs, management):
            self.faults.append((("segment",), fault))
            return []
        prefix = None if management and not section.vlan else section.prefix or self.doc.mesh.links
        mtu, cost = section.mtu or self.doc.mesh.mtu, section.cost or (MANAGEMENT_COST if management else None)
        if management and self.doc.cables and not section.mtu:
            mtu = min(mtu, ETHERNET_MTU)
        found = {plug: self._segment_end(plug, section.vlan, prefix) for plug in plugs}
        cable = partial(Cable, switch=True, shared=True, vlan=section.vlan, on_management=bool(management))
        return [
            _AddressedCable(
                cable(found[a][0], found[b][0], prefix, mtu, cost, wires=((a, b),) if section.vlan else ()),
                dict((found[a], found[b])),
            )
            for a, b in combinations(plugs, 2)
        ]

    def _management_nic(self, node: str, vlan: int | None) -> str:
        """Return the interface on which the segment would share a wire with the host's management network."""
        nic = self.doc.nodes[node].management_nic
        return vlan_parent(nic) if vlan else nic

    def _segment_fault(self, section: SegmentSection, plugs: list[End], management: list[End]) -> str:
        """Return why the hosts cannot be connected through the segment, or "" if they can."""
        if self.doc.mesh.loopbacks is None:
            return "hosts on one switch need IPv4; set mesh.loopbacks and mesh.links"
        if len(plugs) > MOST_ON_SWITCH:
            return f"more than {MOST_ON_SWITCH} hosts on one switch are not supported"
        if management and (other := next((end for end in plugs if end not in management), None)):
            own = self._management_nic(other.node, section.vlan)
            return f"{management[0]} is a management NIC, but {other} is not; set `segment_nic: {own}` for {other.node}"
        if management and not section.vlan:
            return "the hosts use their management addresses; remove `prefix`, or add `vlan`" if section.prefix else ""
        if section.prefix or (self.doc.mesh.links and not self.doc.cables):
            return ""
        reason = "the cables use mesh.links" if self.doc.mesh.links else "there is no mesh.links"
        return f"set `prefix:` for the segment, because {reason}"

    def _segment_end(self, plug: End, vlan: int | None, prefix: IPv4Network | None) -> tuple[End, IPv4Interface | None]:
        """Return a host's interface and address on the segment. Without a prefix, they are those for management."""
        if prefix:
            return End(plug.node, self._tagged(plug.nic, vlan, ("segment",))), self._on_segment(plug.node, prefix)
        address = self.doc.nodes[plug.node].address
        if isinstance(address, IPv4Address):
            return End(plug.node, sharing.management_bridge(self.doc, plug.node) or plug.nic), IPv4Interface(address)
        text = "a segment on the management NIC needs the host's IPv4 address here; write it, or set `segment.vlan`"
        self.faults.append((("nodes", plug.node, "address"), text))
        return plug, None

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
        if not self._numbered:
            return self._unnumbered(section, plugs, where)
        if section.addresses and section.prefix:
            self.faults.append((where, "set `prefix` or `addresses`, not both"))
            return None
        in_order = sorted(plugs, key=lambda end: self.ids[end.node])
        if section.addresses:
            configured = dict(zip(plugs, section.addresses, strict=True))
            return {end: configured[end] for end in in_order}
        links = self.doc.mesh.links
        prefix = section.prefix or (link_prefix(links, *slot) if links else None)
        if prefix is None or prefix.prefixlen not in {30, 31}:
            self.faults.append((where, self._no_prefix(section, slot)))
            return None
        hosts = [IPv4Interface(f"{address}/{prefix.prefixlen}") for address in ends(prefix)]
        return dict(zip(in_order, hosts, strict=True))

    @cached_property
    def _numbered(self) -> bool:
        """Whether the cables have IPv4 addresses, either from `mesh.links` or because each cable has its own."""
        mesh = self.doc.mesh
        return bool(mesh.links or (mesh.loopbacks and all(one.prefix or one.addresses for one in self.doc.cables)))

    def _unnumbered(self, section: CableSection, plugs: tuple[End, End], where: YamlPath) -> Mapping[End, None]:
        if section.addresses or section.prefix:
            text = "this mesh is IPv6 only, so its cables cannot have IPv4 addresses"
            if self.doc.mesh.loopbacks:
                text = "other cables have no addresses; set `prefix` for every cable, or set mesh.links"
            self.faults.append(((*where, "prefix" if section.prefix else "addresses"), text))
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
        if prefix is None:
            return None
        return self.doc.nodes[name].loopback6 or self._single_addresses.get(name) or loopback6(prefix, self.ids[name])

    @cached_property
    def _single_addresses(self) -> Mapping[str, IPv6Address]:
        """The management addresses, if they serve as loopbacks because an IPv6-only mesh contains them all."""
        prefix = None if self.doc.mesh.loopbacks else self.doc.mesh.loopbacks6
        addresses = ((name, node.address) for name, node in self.doc.nodes.items())
        inside = {name: one for name, one in addresses if prefix and isinstance(one, IPv6Address) and one in prefix}
        return inside if len(inside) == len(self.doc.nodes) else {}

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

    def _node(self, name: str, loopbacks: Loopbacks, strung: list[_AddressedCable]) -> Node:
        section = self.doc.nodes[name]
        uplinked = sharing.uplink_interfaces(self.doc, name)
        chosen = {section.loopback, section.loopback6, self._single_addresses.get(name)}
        lan_port = section.bond.nics[0] if section.bond else section.management_nic
        return Node(
            name=name,
            id=self.ids[name],
            management=str(section.address),
            management_nic=section.management_nic,
            loopback=loopbacks[name],
            loopback6=self._loopback6(name),
            ports=tuple(
                _port(section, i, one, own, loopbacks)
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
            single_address=section.address == loopbacks[name] and loopbacks[name] in chosen,
            paths=tuple(section.paths.items()),
            management_bridge=sharing.management_bridge(self.doc, name),
            uplink_stub=sharing.WITNESS_STUB if self.doc.uplink and not uplinked else None,
            attachments=sharing.attachments(self.doc, name),
            voter=self.doc.voters is None or name in self.doc.voters,
            runs_instances=section.instances and not section.witness,
            renderer=section.renderer or self.doc.mesh.renderer,
            uplink_address=self._on_uplink(name),
            uplink_address6=self._on_uplink6(name),
            pins=tuple(
                (nic, mac) for nic, mac in section.macs.items() if nic not in {section.management_nic, lan_port}
            ),
            install=section.install.with_defaults(self.doc.install).model_copy(
                update={"mac": section.install.mac or section.macs.get(lan_port)}
            ),
            bmc=section.bmc,
            bond=section.bond,
        )


def _wires(section: CableSection, plugs: tuple[End, End], *, swapped: bool) -> tuple[tuple[End, End], ...]:
    """Return the member links of a bond as pairs of NICs. The NIC at end `a` of the cable comes first in each pair."""
    pairs = section.bond.strands if section.bond else ()
    wires = ((End(plugs[0].node, one), End(plugs[1].node, two)) for one, two in pairs)
    return tuple((b, a) if swapped else (a, b) for a, b in wires)


def _port(section: NodeSection, index: int, strung: _AddressedCable, own: End, loopbacks: Loopbacks) -> Port:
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
        on_management=cable.on_management,
        peer_loopback=loopbacks[peer.node],
        wire=wires[0] if wires and not cable.bond else None,
    )


def _wires_from(own: End, cable: Cable) -> list[tuple[End, End]]:
    """Return the physical links of a bond or VLAN as (local NIC, remote NIC). `own` is the local end of the cable."""
    return [(a, b) if own == cable.a else (b, a) for a, b in cable.wires]
