"""Cables without addresses are pinged by their link-local ones, which the kernel confirms first."""

import json

import pytest

from meshctl.roles.links.cables import check
from meshctl.roles.links.parse import links
from tests.roles import golden
from tests.roles.links.vlan_kernel import kernel

LOCAL = {"family": "inet6", "local": "fe80::1", "prefixlen": 64, "scope": "link"}
TENTATIVE = {**LOCAL, "local": "fe80::2", "tentative": True}


def found(example, addresses):
    node = golden.topology(example).nodes[0]
    port = node.ports[0]
    own = [{"family": "inet", "local": str(port.address.ip), "prefixlen": 30}] if port.address else []
    nic = {"ifname": port.nic, "ifindex": 9, "mtu": port.mtu, "flags": ["UP", "LOWER_UP"], "addr_info": own + addresses}
    return [problem.seen for problem in check(node, kernel(node) | links(json.dumps([nic])), {})]


@pytest.mark.parametrize(
    ("example", "addresses", "seen"),
    [
        ("ipv6-only", [TENTATIVE], ["a tentative address"]),
        ("ipv6-only", [LOCAL], []),
        ("ipv6-only", [TENTATIVE, LOCAL], []),
        ("triangle", [TENTATIVE], []),
    ],
)
def test_the_gate_waits_for_an_address_that_it_needs(example, addresses, seen):
    assert found(example, addresses) == seen
