"""A host whose routing has converged, for tests of the gate, and a role that does not wait long for that."""

import json

from meshctl.contract.role import Problem
from meshctl.host.fake import FakeHost
from meshctl.roles.frr.role import Frr
from meshctl.topology import Node, Topology
from tests.clusters import cluster_of
from tests.fakes.frr_host import UNRULED

OSPF, OSPF6, OPENFABRIC = "show ip ospf neighbor json", "show ipv6 ospf6 neighbor json", "show openfabric neighbor json"
BFD, INTERFACES = "show bfd peers json", "show ip ospf interface json"


class Hasty(Frr):
    patience = 0.01


class ConvergedHost(FakeHost):
    """Tests change the answers in `frr` and the kernel's `routes`, which are keyed by IP version and destination."""

    def __init__(self, mesh: Topology, node: Node) -> None:
        super().__init__(node.name)
        self.frr = _neighbours(mesh, node) | {BFD: []}
        if 4 in mesh.families:
            self.frr[BFD] += [{"peer": port.peer_ip, "interface": port.nic, "status": "up"} for port in node.ports]
        if 6 in mesh.families:
            self.frr[BFD] += [{"peer": "fe80::1", "interface": port.nic, "status": "up"} for port in node.ports]
        if mesh.ospf.requires_signing:
            interface = {"cost": 10, "mtuBytes": 1500, "bandwidthMbit": 10000, "keychain": "meshctl"}
            self.frr[INTERFACES] = {"interfaces": {port.nic: dict(interface) for port in node.ports}}
        self.routes = {version: _routes(mesh, node, version) for version in mesh.families}
        self.on("sh -c *ping*").on("sh -c ip -j*rule show*", UNRULED).on("sh -c *vtysh*sha256sum", "aa  -\n")
        self.show()

    def show(self) -> None:
        """Answer with the present state. vtysh answers only if it is asked the questions in this order."""
        texts = [one if isinstance(one, str) else json.dumps(one, indent=1) for one in self.frr.values()]
        self.on(f"*vtysh -c show daemons -c show running-config -c {'*'.join(self.frr)}*", "\n".join(texts))
        for version, routes in self.routes.items():
            self.on(f"ip -j -{version} route show", json.dumps(list(routes.values())))


def _neighbours(mesh: Topology, node: Node) -> dict:
    if mesh.routing.protocol == "openfabric":
        circuits = [{"adj": port.peer, "interface": port.nic, "state": "Up"} for port in node.ports]
        return {OPENFABRIC: {"areas": [{"area": "meshctl", "circuits": [*circuits, {"circuit": 0}]}]}}
    four, six = {}, []
    for port in node.ports:
        router = str(mesh.node(port.peer).router_id)
        neighbour = {"nbrState": "Full/-", "ifaceAddress": port.peer_ip, "ifaceName": f"{port.nic}:x"}
        four.setdefault(router, []).append(neighbour)
        six.append({"neighborId": router, "interfaceName": port.nic, "state": "Full"})
    answers = {}
    if 4 in mesh.families:
        answers[OSPF] = {"neighbors": four}
    if 6 in mesh.families:
        answers[OSPF6] = {"neighbors": six}
    return answers


def _routes(mesh: Topology, node: Node, version: int) -> dict[str, dict[str, str]]:
    loopbacks = {one.name: str(one.loopback if version == 4 else one.loopback6) for one in mesh.nodes}
    source = loopbacks.pop(node.name)
    return {name: {"dst": to, "protocol": mesh.routing.protocol, "prefsrc": source} for name, to in loopbacks.items()}


Hosts = dict[str, ConvergedHost]


def converged_hosts(mesh: Topology) -> Hosts:
    return {node.name: ConvergedHost(mesh, node) for node in mesh.nodes}


async def verify(mesh: Topology, hosts: Hosts) -> list[Problem]:
    for host in hosts.values():
        host.show()
    return await Frr(mesh).verify(cluster_of(mesh, hosts))
