"""Lint rules for networks that put instances into a LAN or behind NAT, and for the NICs of profiles."""

from collections.abc import Iterator, Mapping

from meshctl.topology.instance_reach import bmc_address, nat_bridges, router_ranges
from meshctl.topology.lans import known_neighbours, lan_attachments, reaches_segment
from meshctl.topology.lint.networks import NETWORKS
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath

_NIC_TYPES = ("bridged", "macvlan", "ipvlan", "ovn", "p2p", "physical", "routed", "sriov")


@rule(Severity.ERROR)
def lan_network(topology: Topology) -> Iterator[Hit]:
    """Check that each `lan` network has a free name, a wired NIC and a known neighbour.

    The network becomes a bridge of the same name, and Wi-Fi cannot be bridged. The health check needs an address that
    answers in that network.
    """
    for node in topology.nodes:
        own = {node.management_nic, node.management_bridge, node.uplink_nic, node.uplink_plug, "lo"}
        own |= {port.nic for port in node.ports} | {one.parent for one in node.attachments}
        for one in lan_attachments(topology, node):
            where, bridge = (*NETWORKS, one.network), topology.incus.networks[one.network].bridge
            if one.network in own:
                yield where, f"the hosts have an interface called {one.network}; give the network a name like home"
            if (node.management_nic if one.parent == node.management_bridge else one.parent).startswith("wl"):
                yield where, "a wireless NIC can't be in a bridge; set `nic` to a wired NIC"
            if bridge and bridge != one.parent:
                yield (*where, "bridge"), f"this network uses {one.parent}; delete this key"
            if not known_neighbours(topology, node, one):
                yield where, "set `gateway` to this network's router, such as 192.168.20.1/24, for the health check"


@rule(Severity.RISK)
def tenant_in_mesh(topology: Topology) -> Iterator[Hit]:
    """Check that no project may use a `lan` or `macvlan` network that also carries the mesh.

    The tunnels between the hosts are neither signed nor encrypted. An instance in the same network can disturb the
    mesh, and can attract the traffic of other tenants with forged frames.
    """
    hosts = topology.instance_hosts
    shared = {one.network for node in hosts for one in node.attachments if reaches_segment(topology, node, one)}
    for name, project in topology.incus.projects.items():
        for network in sorted(shared.intersection(project.networks)):
            text = f"{network} also carries the mesh; give {name} an OVN network, or a `lan` network in another VLAN"
            yield ("incus", "projects", name, "networks"), text


@rule(Severity.RISK)
def unfiltered_name(topology: Topology) -> Iterator[Hit]:
    """Check that BMCs, and the hosts of a cluster with a NAT bridge, are given by address if instances use NAT.

    The firewall loads before the network is up, so it cannot resolve names. Instances would reach these machines.
    """
    bridges = nat_bridges(topology, 4) + nat_bridges(topology, 6)
    has_nat = bool(bridges or topology.uplink or router_ranges(topology))
    for node in topology.nodes if topology.firewall.enabled else ():
        if has_nat and node.bmc and not bmc_address(node):
            yield (
                ("nodes", node.name, "bmc", "url"),
                "instances can reach this BMC; write its address instead of a name",
            )
        if bridges and not node.management_address and not topology.is_single_host:
            text = f"instances behind {bridges[0]} can reach this host; write its address instead of a name"
            yield ("nodes", node.name, "address"), text


@rule(Severity.ERROR)
def default_network(topology: Topology) -> Iterator[Hit]:
    """Check that at most one network is the default, and that several instances can use it.

    The default profile has one NIC. A physical network hands its NIC over to a single instance.
    """
    for name, network in topology.incus.networks.items():
        if network.default and name != topology.default_network:
            yield (*NETWORKS, name, "default"), f"new instances already use {topology.default_network}; delete this key"
        elif network.default and network.type == "physical":
            yield (*NETWORKS, name, "default"), "instances cannot share a physical network; write `type: lan`"


@rule(Severity.ERROR)
def profile_nictype(topology: Topology) -> Iterator[Hit]:
    """Check that the NICs of profiles have a `nictype` that Incus knows.

    Incus would reject the profile only at the end of the bootstrap.
    """
    for where, device in _nics(topology):
        if (kind := device.get("nictype")) and kind not in _NIC_TYPES:
            yield (*where, "nictype"), f"there is no nictype {kind!r}; known: {', '.join(_NIC_TYPES)}"


@rule(Severity.WARNING)
def profile_host_nic(topology: Topology) -> Iterator[Hit]:
    """Check that profiles reach the LAN through a network, not through an interface of the host.

    Incus considers an instance with `nictype` and `parent` bound to its host, so it is neither moved nor healed.
    """
    for where, device in _nics(topology):
        if device.get("nictype") in {"bridged", "macvlan"} and (parent := device.get("parent")):
            entry = f"`home: {{type: lan, nic: {parent}}}`"
            yield where, f"such instances are not healed; add {entry} to incus.networks, and use `network: home` here"


def _nics(topology: Topology) -> Iterator[tuple[YamlPath, Mapping[str, str]]]:
    projects = ((("incus", "projects", name), one.profiles) for name, one in topology.incus.projects.items())
    for where, profiles in ((("incus",), topology.incus.profiles), *projects):
        for name, profile in profiles.items():
            devices = profile.devices.items()
            yield from (((*where, "profiles", name, "devices", key), one) for key, one in devices if "nictype" in one)
