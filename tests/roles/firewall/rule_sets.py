"""Topologies for the firewall, and the marker of the tests that load its rules."""

import pytest
import yaml

from meshctl.topology import Topology, loads
from tests.roles import golden

TRIANGLE = golden.TOPOLOGIES / "triangle.yaml"


def triangle(**more) -> Topology:
    """The example with other keys; those of a section are added to it."""
    text = yaml.safe_load(TRIANGLE.read_text())
    for key, section in more.items():
        text[key] = text.get(key, {}) | section
    return loads(yaml.safe_dump(text), TRIANGLE)


def behind_nat(bridge=None, projects=None, **sections) -> Topology:
    """Return the example with one port and further sections. Its only network is the NAT bridge `nat0`."""
    path = golden.TOPOLOGIES / "one-port.yaml"
    networks = {"nat0": {"type": "bridge", "address": "172.20.20.1/24", "address6": "fd00:20::1/64", **(bridge or {})}}
    incus = {"networks": networks, "projects": projects or {}}
    return loads(yaml.safe_dump(yaml.safe_load(path.read_text()) | {"incus": incus} | sections), path)


real = pytest.mark.needs("root", "nft")
