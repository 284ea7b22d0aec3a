"""Check that a host has the NICs and addresses that the topology specifies.

The cables between the NICs are checked separately, by the `wiring` role.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_interface

from meshctl.contract.role import Problem
from meshctl.services.network import nicnames as naming
from meshctl.topology import Node, Plug, Port, Topology

from . import bonds, overlaps, shared_nics
from .parse import HostFacts, Nic

_BRIDGES = {"bridge", "openvswitch"}


def check(topology: Topology, node: Node, facts: HostFacts) -> Iterator[Problem]:
    """Yield the problems with a host's NICs and addresses."""
    configured, node = node.management, with_resolved_address(node, facts)
    inside = [] if node.single_address else list(_inside_mesh(topology, node, configured))
    yield from inside
    if facts.nics is None:
        yield Problem(
            node.name, "there is no `ip` command", "iproute2", "nothing", "command -v ip",
            "apt-get install iproute2", final=True,
        )  # fmt: skip
        return
    if unusable := list(bonds.problems(node, facts.nics, _nic_with_address(facts.nics, node.management))):
        yield from unusable
        return
    nics = bonds.expected_nics(node, facts.nics, facts.bond)
    for port in node.ports:
        for plug in port.plugs:
            if plug.nic in dict(node.paths):
                continue  # The nics role finds this NIC by its path.
            renamed = [] if plug.mac else _renamed_nic_problems(node, plug.nic, facts)
            yield from renamed or _plug(node, port, plug, nics)
    yield from _uplink(node, facts, nics)
    if not inside:
        yield from _management(node, nics)
    yield from _shared_uplink_problems(node, nics)
    yield from shared_nics.problems(topology, node, nics)
    yield from _lost_address_problems(node, nics, facts.ours)
    yield from overlaps.problems(topology, node, nics, facts.ours | {node.management})


def notes(node: Node, facts: HostFacts) -> Iterator[str]:
    """Yield a note if no NIC has the management address, which indicates NAT."""
    node = with_resolved_address(node, facts)
    if facts.nics is not None and not _nic_with_address(facts.nics, node.management):
        yield f"no NIC has the address {node.management}, so the host appears to be behind NAT"


def with_resolved_address(node: Node, facts: HostFacts) -> Node:
    """Return the node with an IP address as its management address.

    If the topology gives a DNS name, the name is replaced by the address that SSH connected to.
    """
    return replace(node, management=facts.reached) if facts.reached and not node.management_address else node


def _plug(node: Node, port: Port, plug: Plug, nics: Mapping[str, Nic]) -> Iterator[Problem]:
    cable = f"{node.name}:{plug.nic} <-> {plug.peer}"
    nic = next((nic for nic in _candidate_nics(plug, nics) if plug.mac in {nic.mac, nic.permanent}), nics.get(plug.nic))
    if nic is None:
        yield _missing_nic_problem(node, plug.nic, nics, f"the cable {cable}")
        return
    if plug.mac and plug.mac not in {nic.mac, nic.permanent}:
        yield _wrong_mac_problem(node, plug.nic, plug.mac, nic)
    if nic.max_mtu and nic.max_mtu < port.mtu:
        yield Problem(
            node.name, f"{plug.nic} does not support the MTU of {cable}", str(port.mtu), f"at most {nic.max_mtu}",
            f"ip -d link show {plug.nic}", "Set a smaller `mtu:` for this cable.", final=True,
        )  # fmt: skip


def _uplink(node: Node, facts: HostFacts, nics: Mapping[str, Nic]) -> Iterator[Problem]:
    name = node.uplink_plug
    if name and (mac := dict(node.pins).get(name)):
        if not any(mac in {nic.mac, nic.permanent} for nic in nics.values()):
            yield _wrong_mac_problem(node, name, mac, nics.get(name))
    elif name and name not in nics and name not in dict(node.paths):
        yield from _renamed_nic_problems(node, name, facts) or [_missing_uplink_problem(node, name, nics)]


def _missing_uplink_problem(node: Node, name: str, nics: Mapping[str, Nic]) -> Problem:
    advice = (
        f"Set `uplink_nic` for {node.name} to the name that the NIC has on this host. "
        "If the uplink is the hosts' own LAN port, delete `uplink.nic` instead."
    )
    if name == node.management_nic:
        advice = f"Set `management_nic` for {node.name} to the name of its LAN port."
    return replace(_missing_nic_problem(node, name, nics, "the uplink"), advice=advice)


def _wrong_mac_problem(node: Node, name: str, mac: str, actual: Nic | None) -> Problem:
    return Problem(
        node.name, f"{name} does not have the configured MAC address", mac,
        actual.mac if actual else "no NIC with that address", "ip -br link",
        f"Correct the `macs` setting of {node.name} in the topology, "
        "or check which NIC the cable is plugged into.", final=True,
    )  # fmt: skip


def _renamed_nic_problems(node: Node, name: str, facts: HostFacts) -> list[Problem]:
    bond_devices = {name for port in node.ports if port.members for name in (port.nic, port.under)}
    nics = [nic for nic in (facts.nics or {}).values() if nic.name not in bond_devices]
    macs = {nic.name: nic.permanent or nic.mac for nic in nics}
    new = naming.renamed(name, facts.known, macs) or naming.guess_new_name(
        name, {nic.name: nic.altnames for nic in nics}
    )
    if not new:
        return []
    advice = naming.advice(node, name, new, macs[new])
    return [Problem(node.name, f"the NIC {name} is now named {new}", name, new, "ip -br link", advice, final=True)]


def _candidate_nics(plug: Plug, nics: Mapping[str, Nic]) -> list[Nic]:
    """Return all NICs, starting with the NIC that has the configured name.

    A bond has the same MAC address as one of its members. This order ensures that a search by MAC address finds the
    configured NIC before the bond.
    """
    return sorted(nics.values(), key=lambda nic: nic.name != plug.nic)


def _missing_nic_problem(node: Node, name: str, nics: Mapping[str, Nic], purpose: str) -> Problem:
    existing = ", ".join(nic for nic in nics if nic != "lo")
    hint = f" {naming.missing(node, name)}" if name.startswith("thunderbolt") or name in dict(node.pins) else ""
    return Problem(
        node.name, f"there is no NIC {name} for {purpose}", name, existing or "no NIC at all", "ip -br link",
        f"In the topology, use the name that the NIC has on the host.{hint}", final=True,
    )  # fmt: skip


def _management(node: Node, nics: Mapping[str, Nic]) -> Iterator[Problem]:
    owner = _nic_with_address(nics, node.management)
    cabled = {nic for port in node.own_ports for nic in (port.nic, *(plug.nic for plug in port.plugs))}
    if owner in cabled:
        yield Problem(
            node.name, "the management address is on a NIC of the mesh", f"a separate NIC for {node.management}",
            f"{owner}, which is used for a cable", "ip -br addr",
            "Move the management address or the cable to a different NIC. Configuring this NIC would disconnect SSH.",
            final=True,
        )  # fmt: skip
    elif owner in _uplink_nics(node):
        yield Problem(
            node.name, "the management address is on the uplink's NIC", f"{node.management} on {node.management_nic}",
            f"{node.management} on {owner}", "ip -br addr",
            f"Set `management_nic: {owner}` for {node.name}. The uplink can then share that NIC through "
            "`uplink.bridge`, or use a different one.", final=True,
        )  # fmt: skip
    elif owner and owner not in {node.management_nic, node.management_device}:
        yield Problem(
            node.name, "the management NIC has a different name", f"{node.management} on {node.management_nic}",
            f"{node.management} on {owner}", "ip -br addr", f"Set `management_nic: {owner}` for {node.name}.",
            final=True,
        )  # fmt: skip


def _uplink_nics(node: Node) -> list[str]:
    """Return the interfaces that belong to the uplink alone."""
    shared = {node.management_nic, node.management_device}
    return [nic for nic in (node.uplink_plug, node.uplink_nic) if nic and nic not in shared]


def _shared_uplink_problems(node: Node, nics: Mapping[str, Nic]) -> Iterator[Problem]:
    """Yield a problem if the uplink uses the management interface and that interface is not a bridge.

    Incus can share a bridge with the host, but it needs exclusive use of any other type of interface.
    """
    nic = nics.get(node.lan_bridge or "")
    if nic and nic.kind not in _BRIDGES and not node.uplinked:
        yield Problem(
            node.name, f"the uplink is {nic.name}, which has the host's address and is not a bridge", "a Linux bridge",
            nic.kind or "a NIC", f"ip -d link show {nic.name}",
            "Set `uplink.bridge: lan`, so that meshctl creates a bridge with the host's address. Alternatively, "
            "configure a second NIC in that network (`uplink.nic`).", final=True, refused=True,
        )  # fmt: skip


def _lost_address_problems(node: Node, nics: Mapping[str, Nic], ours: frozenset[str]) -> Iterator[Problem]:
    """Yield a problem if configuring the host's interfaces would remove addresses that may be in use.

    A host that already has meshctl's network files has passed this check before and is skipped.
    """
    if ours:
        return
    wanted = [*(port.address for port in node.ports), *node.uplink_addresses]
    own = {node.management_address, node.loopback, node.loopback6, *(address.ip for address in wanted if address)}
    used = dict.fromkeys(
        ["lo", *(nic for port in node.own_ports for nic in (port.nic, *(plug.nic for plug in port.plugs)))]
    )
    used |= dict.fromkeys(_uplink_nics(node))
    found = [
        (name, address)
        for name in used
        for address in (nics[name].static if name in nics else ())
        if ip_interface(address).ip not in own
    ]
    if found:
        removed = "; ".join(f"ip addr del {address} dev {name}" for name, address in found)
        yield Problem(
            node.name, "addresses would be lost when meshctl configures these interfaces",
            "only addresses from the topology", ", ".join(f"{address} on {name}" for name, address in found),
            "ip -br addr",
            f"If the addresses are not needed, run `{removed}` and remove them from the host's network configuration. "
            "Otherwise, use different NICs in the topology.", final=True, refused=True,
        )  # fmt: skip


def _inside_mesh(topology: Topology, node: Node, configured: str) -> Iterator[Problem]:
    advice = "Choose a different mesh prefix, because the mesh's routes would capture the traffic to this address."
    if configured != node.management:
        advice = f"{configured} resolves to a mesh address on this machine. Configure the host's LAN address instead."
    for name, prefix in topology.prefixes.items():
        if node.management_address and node.management_address in prefix:
            yield Problem(
                node.name, "the management address is inside the mesh", f"an address outside mesh.{name} {prefix}",
                node.management, "ip -br addr", advice, final=True,
            )  # fmt: skip


def _nic_with_address(nics: Mapping[str, Nic], address: str) -> str | None:
    """Return the interface with this address. Copies of it without a subnet, as on `lo`, are considered last."""
    copies = {f"{address}/{length}" for length in (0, 32, 128)}
    ordered = sorted(nics.values(), key=lambda nic: (not copies.isdisjoint(nic.subnets), nic.name == "lo"))
    return next((nic.name for nic in ordered if address in nic.addresses), None)
