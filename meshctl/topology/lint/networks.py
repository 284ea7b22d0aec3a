"""Lint rules for additional Incus networks, ACLs and DNS zones."""

import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from itertools import chain

from meshctl.topology.lint.cabling import GENEVE_OVERHEAD
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Node, Topology
from meshctl.topology.networks import NetworkSection
from meshctl.topology.positions import Path as YamlPath

NETWORKS: YamlPath = ("incus", "networks")

_KEYS = {
    "ovn": {"uplink", "acls", "zone", "forwards", "load_balancers", "peers", "address", "address6", "nat", "nat6"},
    "bridge": {"acls", "zone", "address", "address6", "nat", "nat6", "nic", "nodes", "vlan", "range"},
    "lan": {"nic", "nodes", "vlan", "bridge", "gateway", "gateway6", "dns", "search"},
    "macvlan": {"nic", "nodes", "vlan", "gateway", "gateway6", "dns", "search"},
    "physical": {"nic", "nodes", "vlan", "gateway", "range", "gateway6", "range6", "routes", "dns"},
}
_SECRETS = re.compile(r"peers\..*\.(key|password)")
_LONGEST = 15
"""The maximum length of a bridge name, as for any interface (IFNAMSIZ in linux/if.h)."""


@rule(Severity.ERROR)
def network_keys(topology: Topology) -> Iterator[Hit]:
    """Check that each network has only the settings that its type supports.

    For example, forwards and peerings apply to OVN networks, while a gateway and a range apply to physical networks. An
    unsupported setting would silently have no effect.
    """
    for name, network in topology.incus.networks.items():
        configured = network.model_fields_set - {"type", "config", "default"}
        for key in sorted(configured - _KEYS[network.type]):
            types = " or ".join(_fitting_types(network, configured))
            advice = f"delete the key, or use the type {types}" if types else "delete the key"
            if key == "acls" and network.type == "lan":
                advice = "delete the key, and set `acls` on the instances' interfaces"
            yield (*NETWORKS, name, key), f"a network of type {network.type} does not support {key}; {advice}"
        if network.type == "bridge":
            yield from _bridge_keys((*NETWORKS, name), network)
        if network.type == "physical" and not all(network.nic_of(node.name) for node in topology.nodes):
            yield (*NETWORKS, name), "a physical network needs a NIC on every host; set `nic` or `nodes`"


def _fitting_types(network: NetworkSection, configured: set[str]) -> list[str]:
    """Return the types that support all of a network's keys, without those that would be refused for another reason.

    A network in the LAN must stay there, because no other type can share a NIC with the host.
    """
    kinds = ["lan", "macvlan"] if network.in_lan else list(_KEYS)
    if not network.in_lan and (network.default or not (network.nic or network.nodes)):
        kinds.remove("physical")
    return [kind for kind in kinds if configured <= _KEYS[kind]]


def _bridge_keys(where: YamlPath, network: NetworkSection) -> Iterator[Hit]:
    if network.vlan and not (network.nic or network.nodes):
        yield (*where, "vlan"), "set `nic` to the interface that carries this VLAN"
    if network.range and not (network.address and network.range.fits(network.address)):
        yield (*where, "range"), "set `address`, and an ascending range in its subnet that excludes that address"


@rule(Severity.ERROR)
def network_names(topology: Topology) -> Iterator[Hit]:
    """Check that each network has a usable name, and that its ACLs, zone, uplink and peers exist.

    Incus would reject an unknown reference only late in the bootstrap, after everything else has been set up.
    """
    incus = topology.incus
    if (name := incus.network) in incus.networks:
        advice = "delete that key, and set `default: true` here if new instances should use this network"
        yield (*NETWORKS, name), f"the name {name} is already used by incus.network; {advice}"
    if (name := incus.uplink) in incus.networks and (topology.uplink or not incus.networks[name].can_be_uplink):
        yield (*NETWORKS, name), f"the name {name} is already used by incus.uplink; delete that key or change its value"
    ovn = {name for name, one in incus.networks.items() if one.type == "ovn"}
    uplinks = {name for name, one in incus.networks.items() if one.can_be_uplink}
    listed = incus.networks.get(incus.uplink)
    if (
        listed
        and listed.type == "bridge"
        and not (listed.range or listed.address6 or "ipv4.ovn.ranges" in listed.config)
    ):
        yield (*NETWORKS, incus.uplink), "this bridge is the uplink; set `address`, and a `range` for OVN's routers"
    uplinks |= {"none", topology.uplink_network or "none"}
    for name, network in incus.networks.items():
        where = (*NETWORKS, name)
        if network.type in {"bridge", "lan"} and len(name) > _LONGEST:
            yield where, f"the bridge name {name} is too long; an interface name has {_LONGEST} characters at most"
        yield from _unknown((*where, "acls"), "ACL", network.acls, incus.acls)
        yield from _unknown((*where, "zone"), "DNS zone", [network.zone] if network.zone else [], incus.zones)
        yield from _unknown((*where, "uplink"), "uplink", [network.uplink] if network.uplink else [], uplinks)
        yield from _unknown((*where, "peers"), "other OVN network", network.peers, ovn - {name})


def _unknown(where: YamlPath, kind: str, names: list[str], known: object) -> Iterator[Hit]:
    there = frozenset(known) if isinstance(known, dict | set) else frozenset()
    for name in names:
        if name not in there:
            yield where, f"there is no {kind} {name}; known: {', '.join(sorted(there)) or 'none'}"


@rule(Severity.ERROR)
def network_listen(topology: Topology) -> Iterator[Hit]:
    """Check that forwards and load balancers listen on unused uplink addresses.

    An address in `uplink.range` can be assigned to an OVN router at any time, and the addresses of the gateway and the
    hosts are in use. If two devices share an address, packets go to the device that answered last.
    """
    taken: dict[object, str] = {}
    uplink = topology.uplink
    owners: dict[object, str] = {node.management_address: node.name for node in topology.nodes}
    owners |= {gateway.ip: "the uplink's gateway" for gateway in uplink.gateways} if uplink else {}
    ranges = [one for one in (uplink.range, uplink.range6) if one] if uplink else []
    for name, network in topology.incus.networks.items():
        twice = network.forwards.keys() & network.load_balancers.keys()
        for key, listens in (("forwards", network.forwards), ("load_balancers", network.load_balancers)):
            for listen in listens:
                where = (*NETWORKS, name, key, str(listen))
                if network.uplink == "none" or not (network.uplink or topology.uplink_network):
                    yield where, f"{name} has no uplink, so it cannot listen on {listen}"
                elif whose := owners.get(listen):
                    yield where, f"{listen} is the address of {whose}"
                elif range_ := next((one for one in ranges if listen in one), None):
                    yield where, f"{listen} is in uplink.range {range_}, which OVN's routers use"
                elif (other := taken.setdefault(listen, name)) != name or listen in twice:
                    yield where, f"{listen} is already used by a forward or load balancer of {other}"


@rule(Severity.ERROR)
def network_addresses(topology: Topology) -> Iterator[Hit]:
    """Check that each network's subnet has no conflicts and contains the targets of its forwards and load balancers.

    Instances cannot reach hosts, the uplink gateway or a peered network whose addresses overlap their own subnet. Two
    networks that are not peered may use the same subnet behind NAT.
    """
    others = [(f"mesh.{name}", prefix) for name, prefix in topology.prefixes.items()]
    others += [("the uplink's network", one.network) for one in (topology.uplink.gateways if topology.uplink else ())]
    networks = topology.incus.networks
    for name, network in networks.items():
        own = [one.network for one in (network.address, network.address6) if one]
        peers = [(f"its peer {peer}", networks[peer]) for peer in network.peers if peer in networks]
        beside = [(peer, one.network) for peer, other in peers for one in (other.address, other.address6) if one]
        for prefix in own:
            for other, taken in [*others, *beside]:
                if prefix.version == taken.version and prefix.overlaps(taken):
                    yield (*NETWORKS, name, "address"), f"{prefix} overlaps {other} {taken}"
        for key, target in _targets(network):
            if own and not any(target in prefix for prefix in own):
                yield (*NETWORKS, name, key), f"{target} is not in the network {name} ({own[0]})"


def _targets(network: NetworkSection) -> Iterator[tuple[str, IPv4Address | IPv6Address]]:
    for forward in network.forwards.values():
        yield from (("forwards", target) for target in (forward.target,) if target)
        yield from (("forwards", address) for port in forward.ports for address in port.addresses)
    for balancer in network.load_balancers.values():
        yield from (("load_balancers", address) for port in balancer.ports for address in port.addresses)


@rule(Severity.WARNING)
def network_mtu(topology: Topology) -> Iterator[Hit]:
    """Check that the MTU of each OVN network, plus the tunnel overhead, fits the MTU of the cables.

    Larger packets are lost, although ping works. The Incus default of 1500 is too large for most cables, so meshctl
    sets a suitable value if `bridge.mtu` is not configured.
    """
    most = min((cable.mtu for cable in topology.cables), default=1500) - GENEVE_OVERHEAD[topology.loopbacks.version]
    for name, network in topology.incus.networks.items():
        mtu = network.config.get("bridge.mtu", "")
        if network.type == "ovn" and mtu.isdigit() and int(mtu) > most:
            yield (
                (*NETWORKS, name, "config", "bridge.mtu"),
                (
                    f"MTU {mtu} is too large: only {most} bytes fit through the cables. "
                    "Remove this key, and meshctl sets the largest MTU that fits"
                ),
            )


@rule(Severity.ERROR)
def network_nic(topology: Topology) -> Iterator[Hit]:
    """Check that the NIC of an Incus network is not used for any other purpose.

    The NIC becomes part of a bridge and loses its addresses, which would break a mesh cable or the SSH session. Only
    `lan` and `macvlan` networks can share the management NIC or the uplink.
    """
    for node in topology.nodes:
        taken = _nics(node)
        shareable = {node.management_device, node.uplink_nic}
        attached = {one.network: (one.parent, one.vlan) for one in node.attachments}
        for name, network in topology.incus.networks.items():
            nic, vlan = attached.get(name, (network.nic_of(node.name), network.vlan))
            own = f"{nic}.{vlan}" if vlan else nic
            if not nic or (network.in_lan and own in shareable):
                continue
            if (other := taken.setdefault(own, f"the network {name}")) != f"the network {name}":
                lan = own in {node.management_nic, node.uplink_plug, *shareable}
                advice = "to put instances into that network, write `type: lan`" if lan else "use another NIC or `vlan`"
                yield (*NETWORKS, name), f"{own} of {node.name} is used by {other}; {advice}"


def _nics(node: Node) -> dict[str, str]:
    cables = chain((port.nic for port in node.own_ports), (plug.nic for plug in node.plugs))
    uplink = {nic: "the uplink" for nic in (node.uplink_nic, node.uplink_plug) if nic}
    return {**dict.fromkeys(cables, "a cable"), **uplink, node.management_nic: "the management network"}


@rule(Severity.ERROR)
def network_secrets(topology: Topology) -> Iterator[Hit]:
    """Check that the settings of networks and DNS zones contain no secrets.

    A topology file is usually shared with other people. Set keys and passwords with `incus network set` or `incus
    network zone set` instead. meshctl does not change settings that are not in the topology.
    """
    for kind, sections in (("networks", topology.incus.networks), ("zones", topology.incus.zones)):
        for name, section in sections.items():
            for key in section.config:
                if _SECRETS.fullmatch(key.removeprefix("bgp.")):
                    yield ("incus", kind, name, "config", key), f"{key} is a secret; set it in Incus"


@rule(Severity.WARNING)
def zone_peer(topology: Topology) -> Iterator[Hit]:
    """Check that the name server that fetches a zone is no instance in an OVN network.

    The hosts serve zone transfers on their loopback addresses, which such an instance cannot reach.
    """
    networks = {name: one for name, one in topology.incus.networks.items() if one.type == "ovn"}
    for name, zone in topology.incus.zones.items():
        for key, value in zone.config.items():
            inside = [network for network, one in networks.items() if _has_address(one, value)]
            if inside and re.fullmatch(r"peers\..*\.address", key):
                text = f"{value} is in the OVN network {inside[0]}, which gets no transfers; put the server in the LAN"
                yield ("incus", "zones", name, "config", key), text


def _has_address(network: NetworkSection, text: str) -> bool:
    try:
        address = ip_address(text)
    except ValueError:
        return False
    return any(own and address in own.network for own in (network.address, network.address6))
