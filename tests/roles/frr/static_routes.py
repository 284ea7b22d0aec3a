"""Topologies with static routes."""

from dataclasses import replace

from meshctl.topology import Topology
from meshctl.topology.settings import Routing
from tests.roles import golden


def fixed(name: str) -> Topology:
    return replace(golden.topology(name), routing=Routing(protocol="static"))
