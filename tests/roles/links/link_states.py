"""The observed states of healthy links."""

from collections.abc import Mapping
from ipaddress import IPv4Interface

from meshctl.roles.links.parse import Link
from meshctl.roles.links.status import HostStatus
from tests.roles import golden

MESH = golden.topology("triangle")
FULL, SMALL, NOTHING = (True, True), (True, False), (False, False)


def looks(*names: str, **cables: tuple[bool, bool]) -> dict[str, HostStatus]:
    """What hosts say; `cable0=SMALL` for both ends of a cable, `cable0_node1=…` for one."""
    return {name: look(name, cables) for name in names or ("node1", "node2", "node3")}


def look(name: str, cables: Mapping[str, tuple[bool, bool]]) -> HostStatus:
    node = MESH.node(name)
    addresses = {p.nic: frozenset({p.address} if p.address else ()) for p in node.ports}
    links = {p.nic: Link(p.nic, n, p.mtu, True, True, addresses[p.nic]) for n, p in enumerate(node.ports)}
    links["lo"] = Link("lo", 99, 65536, True, True, frozenset({IPv4Interface(node.loopback)}))
    links["eth3"] = Link("eth3", 98, 1500, True, True, frozenset())
    both = {p.cable: cables.get(f"cable{p.cable}", FULL) for p in node.ports}
    own = {p.cable: cables.get(f"cable{p.cable}_{name}", both[p.cable]) for p in node.ports}
    return HostStatus(links, own)
