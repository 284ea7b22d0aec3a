"""The agents look for a host in the LAN only at an address for which no other machine answers."""

from dataclasses import replace

import pytest

from meshctl.services.network.lan_addresses import lan_addresses
from tests.roles import golden


@pytest.mark.parametrize(
    ("addresses", "expected"),
    [
        (("192.0.2.1", "192.0.2.2", "pc3.lan"), {"node2": "192.0.2.2", "node3": "pc3.lan"}),
        (("192.0.2.1", "192.0.2.1", "192.0.2.3"), {"node3": "192.0.2.3"}),
        (("127.0.0.1", "127.0.0.2", "localhost"), {}),
    ],
)
def test_shared_addresses_and_loopbacks_are_left_out(addresses, expected):
    triangle = golden.topology("triangle")
    nodes = tuple(replace(node, management=one) for node, one in zip(triangle.nodes, addresses, strict=True))
    assert lan_addresses(replace(triangle, nodes=nodes), nodes[0]) == expected
