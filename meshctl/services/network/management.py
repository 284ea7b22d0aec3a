"""Read a host's management address from its management NIC when the topology gives only a DNS name."""

import json
from dataclasses import replace
from pathlib import Path

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node

REACHED = Path(__file__).with_name("reached.sh").read_bytes()
"""The shell function `reached`, which prints the server-side IP address of the current SSH connection."""


async def located(node: Node, host: Host) -> Node:
    """Return the node with its DNS name replaced by the address of its management NIC, if the NIC has one."""
    if node.management_address:
        return node
    argv = ["ip", "-j", "addr", "show", "dev", node.management_nic]
    found = parse_output(host.name, argv, addresses, (await host.query(argv, ok=(0, 1))).stdout)
    return replace(node, management=found[0]) if found else node


@parser
def addresses(text: str) -> list[str]:
    """Return the global addresses in the output of `ip -j addr show dev NIC`, IPv4 first.

    The result does not depend on the address that the current SSH connection uses.

    >>> addresses('[{"addr_info": [{"local": "fd00::1", "scope": "global"}, {"local": "fe80::1", "scope": "link"}]}]')
    ['fd00::1']
    """
    found = [entry for link in json.loads(text or "[]") for entry in link.get("addr_info", ())]
    usable = [entry for entry in found if entry.get("scope") == "global" and not entry.get("deprecated")]
    # A floating address is a /32, or a deprecated /128.
    usable.sort(key=lambda entry: (":" in entry["local"], entry.get("prefixlen") == 32))  # noqa: PLR2004
    return [entry["local"] for entry in usable]
