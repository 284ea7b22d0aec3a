"""Topologies with signed OSPF."""

from dataclasses import replace

from meshctl.topology import Topology
from tests.roles import golden


def signed(name: str) -> Topology:
    mesh = golden.topology(name)
    return replace(mesh, ospf=mesh.ospf.model_copy(update={"authentication": "hmac-sha-256"}))
