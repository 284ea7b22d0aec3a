"""Variants of the example topologies with other routing settings, and FRR's configuration for them."""

from dataclasses import replace

from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF
from meshctl.topology import Topology, loads
from meshctl.topology.settings import Bfd, Routing
from tests.roles import golden


def dual(name: str) -> Topology:
    """Return an example topology with IPv6 loopbacks beside those of IPv4."""
    file = golden.TOPOLOGIES / f"{name}.yaml"
    return loads(file.read_text().replace("mesh:\n", "mesh:\n  loopbacks6: fd00:50::/64\n"), file)


def signed(mesh: Topology) -> Topology:
    return replace(mesh, ospf=mesh.ospf.model_copy(update={"authentication": "hmac-sha-256"}))


def routed_by(protocol: str, mesh: Topology) -> Topology:
    return replace(mesh, routing=Routing(protocol=protocol))


def with_bfd(mesh: Topology, **settings: object) -> Topology:
    return replace(mesh, bfd=Bfd.model_validate(settings))


def configuration(mesh: Topology) -> str:
    """Return the first host's frr.conf."""
    return Frr(mesh).render(mesh.nodes[0])[CONF].content.decode()
