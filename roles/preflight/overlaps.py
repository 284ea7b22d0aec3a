"""Find networks that overlap the mesh's prefixes, such as those that Docker and VPNs choose automatically."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_interface

from meshctl.contract.role import Problem
from meshctl.topology import Node, Topology

from .parse import Nic

_OWNERS = {
    r"docker.*|br-[0-9a-f]{12}": (
        "Docker",
        "give Docker a different network (`docker network rm`; `default-address-pools` in /etc/docker/daemon.json)",
    ),
    r"podman.*|cni-podman.*": ("Podman", "give Podman a different network: `podman network ls`, `podman network rm`"),
    r"virbr.*": ("libvirt", "give libvirt a different network: `virsh net-list`, `virsh net-edit`"),
    r"cni0|flannel.*|cali.*|kube.*": ("Kubernetes", "give Kubernetes a different pod or service CIDR"),
    r"lxdbr.*|incusbr.*": (
        "Incus or LXD",
        "give the bridge a different network: `incus network set NAME ipv4.address=…`",
    ),
    r"tailscale.*|zt.*|wg.*|tun.*": ("a VPN", "remove the prefix from the VPN's routes"),
}
"""Known interface name patterns, each with the program that creates such interfaces and advice for conflicts."""


def interface_owner(nic: str) -> tuple[str, str]:
    """Return the program that created an interface (or "" if unknown), and advice for changing its network.

    >>> interface_owner("br-0123456789ab")[0], interface_owner("eno1")
    ('Docker', ('', 'remove the address'))
    """
    return next((owner for pattern, owner in _OWNERS.items() if re.fullmatch(pattern, nic)), ("", "remove the address"))


def problems(topology: Topology, node: Node, nics: Mapping[str, Nic], known: frozenset[str]) -> Iterator[Problem]:
    """Yield a problem for each address that lies in a mesh prefix but is assigned to a non-mesh interface.

    The addresses in `known` are skipped. `known` contains the management address, which is checked separately, and old
    mesh addresses that the `links` role will remove.
    """
    for nic in _non_mesh_nics(node, nics):
        for address in nic.addresses:
            for name, prefix in topology.prefixes.items():
                if address not in known and ip_address(address) in prefix:
                    yield _problem(topology, node, nic, address, name)


def notes(topology: Topology, node: Node, nics: Mapping[str, Nic]) -> Iterator[str]:
    """Yield a note for each larger network that contains a mesh prefix.

    The mesh's routes take precedence, so part of that network becomes unreachable. An address with the prefix length /0
    is ignored, because it is a tunnel endpoint and does not describe a network.
    """
    for nic in _non_mesh_nics(node, nics):
        for network in {ip_interface(address).network for address in nic.static}:
            for name, prefix in topology.prefixes.items():
                if network.prefixlen and network != prefix and _within(prefix, network):
                    yield (
                        f"the network {network} of {_nic_label(nic)} covers mesh.{name} {prefix}, so devices in that "
                        "part of the network will be unreachable"
                    )


def _non_mesh_nics(node: Node, nics: Mapping[str, Nic]) -> Iterator[Nic]:
    ours = {nic for port in node.own_ports for nic in (port.nic, *(plug.nic for plug in port.plugs))} | {"lo"}
    ours |= {node.management_nic, node.management_device} if node.single_address else set()
    yield from (nic for nic in nics.values() if nic.name not in ours)


def _within(inner: IPv4Network | IPv6Network, outer: IPv4Network | IPv6Network) -> bool:
    return inner.version == outer.version and inner.network_address in outer and inner.broadcast_address in outer


def _nic_label(nic: Nic) -> str:
    program = interface_owner(nic.name)[0]
    return f"{nic.name} ({program})" if program else nic.name


def _problem(topology: Topology, node: Node, nic: Nic, address: str, name: str) -> Problem:
    return Problem(
        node.name, f"{address} on {nic.name} conflicts with the mesh",
        f"only meshctl uses mesh.{name} {topology.prefixes[name]}", f"{address} on {_nic_label(nic)}", "ip -br addr",
        f"Choose a different prefix in the topology, or {interface_owner(nic.name)[1]}.", final=True,
    )  # fmt: skip
