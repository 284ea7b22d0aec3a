"""A topology for the firewall, and the marker of the tests that load its rules."""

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


real = pytest.mark.needs("root", "nft")
