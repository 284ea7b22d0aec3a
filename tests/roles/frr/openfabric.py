"""Topologies with OpenFabric."""

from dataclasses import replace

from meshctl.topology import Topology
from meshctl.topology.settings import Routing
from tests.roles import golden


def woven(name: str) -> Topology:
    return replace(golden.topology(name), routing=Routing(protocol="openfabric"))
