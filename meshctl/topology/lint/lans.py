"""Lint rules for networks that put instances into a LAN, and for the NICs of profiles."""

from collections.abc import Iterator, Mapping

from meshctl.topology.lans import known_neighbours, lan_attachments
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
