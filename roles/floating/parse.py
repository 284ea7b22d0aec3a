"""Parse the routes and listening sockets of a host."""

import json
from ipaddress import IPv4Network, IPv6Network, ip_network

from meshctl.services.parsing import parser


@parser
def attached_networks(output: str) -> dict[str, IPv4Network | IPv6Network]:
    """Return the directly attached networks in the output of `ip -j route show`, keyed by interface."""
    direct = (route for route in json.loads(output or "[]") if "dev" in route and not {"gateway", "via"} & route.keys())
    return {route["dev"]: ip_network(route["dst"]) for route in direct if "/" in route["dst"]}


@parser
def listens_everywhere(output: str) -> bool:
    """Return whether the output of `ss -Hltn` lists a socket on all IPv4 and IPv6 addresses."""
    return any(line.split()[3].startswith(("*:", "0.0.0.0:")) for line in output.splitlines())
