"""Lint rules for prefixes, IP addresses and MAC addresses."""

import re
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv4Network, IPv6Interface, IPv6Network

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath

_KERNEL_NAME = re.compile(r"(eth|wlan|usb|thunderbolt)[0-9]+")


def is_kernel_name(nic: str) -> bool:
    """Return whether a NIC name is one that the kernel assigns in detection order, such as eth1."""
    return _KERNEL_NAME.fullmatch(nic) is not None


@rule(Severity.ERROR)
def cable_prefix(topology: Topology) -> Iterator[Hit]:
    """Check that the two ends of a cable have different addresses in the same prefix.

    With a /30 at one end and a /24 at the other, ping works but routing fails. OSPF needs the same prefix at both ends
    for its point-to-point adjacency and its next hops (RFC 2328 section 9.5).
    """
    at: list[dict[str, IPv4Interface]] = [{} for _ in topology.cables]
    for node in topology.nodes:
        for port in node.own_ports:
            if port.address:
                at[port.cable][f"{node.name}:{port.nic}"] = port.address
    for i, ends in enumerate(at):
        addresses = " and ".join(f"{end} has {address}" for end, address in ends.items())
        if len({address.network for address in ends.values()}) > 1:
            yield ("cables", i), f"{addresses}; both ends must be in the same prefix"
        elif len(set(ends.values())) == 1:
            yield ("cables", i), f"{addresses}; the two ends must have different addresses"


@rule(Severity.ERROR)
def prefix_overlap(topology: Topology) -> Iterator[Hit]:
    """Check that prefixes do not overlap.

    An address that belongs to two networks is reached through whichever route was installed last. Cables, loopbacks,
    the uplink and the overlay network each need a separate range.
    """
    prefixes = _prefixes(topology)
    for one, two in sorted(_overlaps([prefix for _, _, prefix in prefixes])):
        (where, name, prefix), (_, other_name, other) = prefixes[one], prefixes[two]
        yield where, f"{name} {prefix} overlaps {other_name} {other}"


def _overlaps(prefixes: list[IPv4Network | IPv6Network]) -> Iterator[tuple[int, int]]:
    """Yield the indexes of each pair of overlapping prefixes, with the lower index first.

    The prefixes are sorted by address, so a single pass finds all overlaps.
    """
    spans = sorted((int(p.network_address), -int(p.broadcast_address), i) for i, p in enumerate(prefixes))
    around: list[tuple[int, int]] = []
    for first, last, i in spans:
        around = [(end, j) for end, j in around if end >= first]
        yield from ((min(i, j), max(i, j)) for _, j in around if prefixes[i].version == prefixes[j].version)
        around.append((-last, i))


def _prefixes(topology: Topology) -> list[tuple[YamlPath, str, IPv4Network | IPv6Network]]:
    found: list[tuple[YamlPath, str, IPv4Network | IPv6Network]] = [
        (("cables", i), f"cable {cable}:", cable.prefix)
        for i, cable in enumerate(topology.cables)
        if cable.prefix and not cable.shared
    ]
    subnets = {cable.prefix for cable in topology.cables if cable.prefix and cable.shared}
    found += [(("segment", "prefix"), "the segment's prefix", prefix) for prefix in subnets]
    found += [(("mesh", name), f"mesh.{name}", prefix) for name, prefix in topology.prefixes.items() if name != "links"]
    for gateway in topology.uplink.gateways if topology.uplink else ():
        found.append((("uplink", _key("gateway", gateway)), "the uplink's network", gateway.network))
    for address in topology.overlay:
        found.append((("incus", _key("network_address", address)), "the overlay network", address.network))
    return found


def _key(name: str, address: IPv4Interface | IPv6Interface) -> str:
    """Return the name of the topology key for an address: `name` for IPv4, or `name` with "6" appended for IPv6."""
    return name if isinstance(address, IPv4Interface) else f"{name}6"


@rule(Severity.ERROR)
def management_in_mesh(topology: Topology) -> Iterator[Hit]:
    """Check that management addresses are outside all prefixes of the mesh.

    A management address inside a mesh prefix would be routed over the mesh as soon as OSPF starts, which would break
    the SSH session. Management addresses may be in the uplink network only if `uplink.bgp` is not set, because BGP
    gives each host a second address in that network. The management addresses may also be the loopbacks themselves.
    """
    single = all(node.single_address for node in topology.nodes)
    routers = topology.uplink is not None and topology.uplink.bgp is not None
    prefixes = [one for one in _prefixes(topology) if routers or one[0] != ("uplink", "gateway")]
    for node in topology.nodes:
        address = node.management_address
        if node.single_address and node.lan_ports:
            yield ("segment",), "on the management NIC, the loopbacks need their own prefix; change mesh.loopbacks"
        for _, name, prefix in prefixes:
            if address and address in prefix and not (single and prefix == topology.loopbacks):
                yield (
                    ("nodes", node.name, "address"),
                    f"the management address {node.management} lies in {name} {prefix}",
                )


@rule(Severity.ERROR)
def duplicate_address(topology: Topology) -> Iterator[Hit]:
    """Check that node names, node ids, loopback addresses and management addresses are unique.

    Ceph, OVN and Incus identify a host by its loopback address, which is also its OSPF router id. Two hosts with the
    same router id discard each other's link-state advertisements, and routes flap. Names are case-insensitive.
    """
    for key in ("name", "id", "loopback", "loopback6", "address"):
        seen: dict[object, str] = {}
        for node in topology.nodes:
            value = {
                "name": node.name.lower(),
                "id": node.id,
                "loopback": node.loopback if topology.has_ipv4 else node.name,
                "loopback6": node.loopback6 or node.name,
                "address": node.management_address or node.management,
            }[key]
            other = seen.setdefault(value, node.name)
            if other != node.name:
                yield ("nodes", node.name, key), f"{key} {value} is already used by {other}"


@rule(Severity.ERROR)
def loopback_outside(topology: Topology) -> Iterator[Hit]:
    """Check that loopback addresses are within `mesh.loopbacks` or `mesh.loopbacks6`.

    Route filters, firewall rules and the migration network are derived from the prefix. A loopback address outside it
    would be advertised, but its traffic would be dropped.
    """
    for node in topology.nodes:
        if topology.has_ipv4 and node.loopback not in topology.loopbacks:
            yield ("nodes", node.name, "loopback"), f"{node.loopback} is not in mesh.loopbacks {topology.loopbacks}"
        if topology.loopbacks6 and node.loopback6 and node.loopback6 not in topology.loopbacks6:
            text = f"{node.loopback6} is not in mesh.loopbacks6 {topology.loopbacks6}"
            yield ("nodes", node.name, "loopback6"), text


@rule(Severity.ERROR)
def loopbacks6_kind(topology: Topology) -> Iterator[Hit]:
    """Check that `mesh.loopbacks6` is a routable unicast prefix.

    Link-local and multicast addresses are not routed, and `::/64` contains the unspecified address and localhost. Use a
    unique local prefix from `fd00::/8` (RFC 4193).
    """
    prefix = topology.loopbacks6
    if prefix and (prefix.is_link_local or prefix.is_multicast or prefix.is_loopback or prefix.is_reserved):
        yield ("mesh", "loopbacks6"), f"{prefix} is not a routable unicast prefix; use a prefix from fd00::/8"


@rule(Severity.ERROR)
def duplicate_mac(topology: Topology) -> Iterator[Hit]:
    """Check that each MAC address is assigned to only one NIC.

    A duplicate MAC address is usually a copy-and-paste mistake. The systemd `.link` files, which name NICs by their MAC
    addresses, would then match the wrong NIC.
    """
    seen: dict[str, str] = {}
    for node in topology.nodes:
        for nic, mac in node.pins:
            other = seen.setdefault(mac, f"{node.name}:{nic}")
            if other != f"{node.name}:{nic}":
                yield ("nodes", node.name, "macs", nic), f"{mac} is already the address of {other}"


@rule(Severity.WARNING)
def kernel_name(topology: Topology) -> Iterator[Hit]:
    """Check that the NICs listed in `macs` or `paths` do not use names that the kernel assigns.

    At boot, the kernel assigns eth0, eth1 and so on while udev renames NICs. If the kernel has already given the name
    to a different NIC, the rename fails (see `Name=` in systemd.link(5)). Names such as lan1 cannot conflict.
    """
    for node in topology.nodes:
        for nic, _ in (*node.pins, *node.paths):
            if is_kernel_name(nic):
                text = f"the kernel may assign the name {nic} to a different NIC at boot; use a name such as lan1"
                yield ("nodes", node.name, "macs" if nic in dict(node.pins) else "paths", nic), text


@rule(Severity.ERROR)
def nic_paths(topology: Topology) -> Iterator[Hit]:
    """Check that each entry of `paths` names a separate NIC that is not pinned otherwise.

    A NIC can have only one name. meshctl never renames the management NIC, because that would break the SSH session.
    """
    for node in topology.nodes:
        seen: dict[str, str] = {}
        for nic, path in node.paths:
            where = ("nodes", node.name, "paths", nic)
            if (other := seen.setdefault(path, nic)) != nic:
                yield where, f"{path} is already the path of {other}; give each NIC its own path"
            elif nic in dict(node.pins):
                yield where, f"{nic} is also in `macs`; delete one of the two entries"
            elif nic == node.management_nic:
                yield where, f"{nic} is the management NIC, which keeps its name; delete this entry"
