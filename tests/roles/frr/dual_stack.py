"""Topologies with IPv4 and IPv6."""

from dataclasses import replace

from meshctl.topology import Topology, loads
from tests.roles import golden


def dual(name: str) -> Topology:
    file = golden.TOPOLOGIES / f"{name}.yaml"
    return loads(file.read_text().replace("mesh:\n", "mesh:\n  loopbacks6: fd00:50::/64\n"), file)


def signed(mesh: Topology) -> Topology:
    return replace(mesh, ospf=mesh.ospf.model_copy(update={"authentication": "hmac-sha-256"}))
