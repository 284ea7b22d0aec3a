"""Fake hosts whose kernel follows their network files."""

import json
from dataclasses import dataclass, field
from ipaddress import IPv4Interface
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.host.fake import FakeHost
from meshctl.host.views import ReadOnlyHost
from meshctl.roles.links.role import Links
from meshctl.services.network import deadman
from meshctl.topology import Node, Topology
from tests.clusters import cluster_of

OURS = "sh -c exec grep *"
ALL = "sh -c for f in *"
TIMES = "sh -c stat *"
HABITS = "sh -c systemctl -q is-active *"


def networkd(state: str = "active", at_boot: str = "enabled") -> str:
    return f"Id=systemd-networkd.service\nActiveState={state}\nUnitFileState={at_boot}\n"


@dataclass
class Kernel:
    """NICs with MTU, flags and addresses; networkd sets them from the topology when it is told to."""

    node: Node
    host: FakeHost
    nics: dict[str, dict[str, Any]] = field(default_factory=dict)

    def show(self) -> None:
        entries = [
            {
                "ifindex": number,
                "ifname": name,
                "flags": ["UP", "LOWER_UP"] if nic["up"] else [],
                "mtu": nic["mtu"],
                "addr_info": [
                    {"family": "inet", "local": str(address.ip), "prefixlen": address.network.prefixlen}
                    for address in nic["addresses"]
                ],
            }
            for number, (name, nic) in enumerate(self.nics.items(), 1)
        ]
        self.host.on("ip -j addr show", json.dumps(entries))

    def configure(self) -> None:
        """What networkd does after a reload or a reconfigure."""
        for port in self.node.ports:
            self.nics[port.nic] |= {"up": True, "mtu": port.mtu, "addresses": {port.address}}
        self.nics["lo"]["addresses"] = {IPv4Interface(self.node.loopback)}
        if self.node.uplink_nic:
            self.nics[self.node.uplink_nic]["up"] = True
        self.show()


def fresh(node: Node) -> Kernel:
    """A host whose mesh NICs are down, with networkd running for the management NIC."""
    host = FakeHost(node.name)
    kernel = Kernel(node, host, {"lo": {"up": True, "mtu": 65536, "addresses": set()}})
    kernel.nics["eth0"] = {"up": True, "mtu": 1500, "addresses": {IPv4Interface(f"{node.management}/24")}}
    for nic in [*(port.nic for port in node.ports), node.uplink_nic or "eth9"]:
        kernel.nics[nic] = {"up": False, "mtu": 1500, "addresses": set()}
    kernel.show()
    host.on("systemctl is-active systemd-networkd.service", "active\n")
    host.on("systemctl show *", networkd())
    host.on(OURS, status=2).on(ALL, "/etc/systemd/network/10-management.network\n").on(TIMES)
    host.on(HABITS, "networkd\n")
    host.on("networkctl re*", then=kernel.configure)
    host.on("ping *", "1 packets transmitted, 1 received\n")
    return kernel


def looked_at(mesh: Topology, kernels: dict[str, Kernel]) -> Cluster:
    hosts = {name: ReadOnlyHost(kernel.host) for name, kernel in kernels.items()}
    return cluster_of(mesh, hosts)


async def apply(mesh: Topology, kernels: dict[str, Kernel], name: str = "node1") -> FakeHost:
    kernel = kernels[name]
    kernel.host.ran.clear()
    kernel.host.written.clear()
    kernel.host.safeguards.clear()
    await Links(mesh).apply(kernel.node, kernel.host, looked_at(mesh, kernels))
    return kernel.host


def steps(host: FakeHost) -> list[str]:
    """`arm`, `confirm`, `rollback` in their order, with how they travelled."""
    return [
        ("fresh " if line.startswith("fresh: ") else "") + line.split(f" {deadman.FOLDER} ", 1)[1].split(" ", 1)[0]
        for line in host.safeguards
        if deadman.FOLDER in line
    ]
