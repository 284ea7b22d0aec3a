"""What the test uses and what its record stands for. Pure."""

import hashlib
import json
from ipaddress import IPv4Interface

from meshctl.topology import Topology, Uplink

RECORD = "user.meshctl.smoke"
"""A key of Incus' server configuration, replicated to all members."""

VM_RECORD = f"{RECORD}.vm"
"""The same for the virtual machine, followed by the hosts on which it ran."""

PROJECT = "meshctl-smoke"
MARK = "user.meshctl"
"""On the project: what has it is the test's own, and may be deleted."""

FEATURES = {
    "features.images": "true",
    "features.profiles": "true",
    "features.storage.volumes": "true",
    "features.networks": "false",
    MARK: "smoke",
}
"""Images and profiles of its own, so that nothing of the users' is used or left; their networks are what is tested."""

UNHEALED = ("-c", "cluster.evacuate=stop")
"""Options of every test instance. Healing would otherwise fence a lost host for instances that the next run deletes."""

ALIAS = "busybox"

TESTED = frozenset({"port", "remote_pool", "local_pool", "uplink", "network", "network_address"})
"""What of the topology's incus section the test uses: a moved limit or another network is nothing to repeat it for."""

HEADERS = {4: 28, 6: 48}
"""Bytes of IP and ICMP in front of a ping's payload, by version of IP."""

UPLINK_MTU = 1500
"""Every Ethernet carries that much; an uplink may lack the jumbo frames of the cables, and OVN doesn't fragment."""


def instance(node: str) -> str:
    """The name of a node's instance."""
    return f"smoke-{node}"


def image(topology: Topology) -> str:
    """What is launched: the image that the topology names, or the one built on the spot."""
    return topology.smoke.image or ALIAS


def gateways(topology: Topology) -> list[str]:
    """The uplink's gateway, by the versions of IP that instances have.

    Not where they have IPv6 addresses of their own: it answers these once its owner has given it the route.
    """
    natted = topology.incus.network_nat6
    versions = {one.version for one in topology.overlay if natted or isinstance(one, IPv4Interface)}
    found = topology.uplink.gateways if topology.uplink else ()
    return [str(gateway.ip) for gateway in found if gateway.version in versions]


def _uplink(uplink: Uplink | None) -> str:
    """In the words of the first records: with others, the test would run again on every cluster."""
    if uplink is None:
        return "None"
    first, last = (uplink.range.first, uplink.range.last) if uplink.range else (None, None)
    dns = tuple(uplink.dns)
    return f"Uplink(gateway={uplink.gateway!r}, {first=}, {last=}, {dns=})"


def digest(topology: Topology) -> str:
    """Names the configuration that the test proves: hosts, addresses, MTU, pools, networks and the uplink."""
    facts = {
        "nodes": [(node.name, str(node.loopback), node.uplink_nic) for node in topology.nodes],
        "cables": [(str(cable), str(cable.prefix), cable.mtu) for cable in topology.cables],
        "uplink": _uplink(topology.uplink),
        "incus": topology.incus.model_dump(mode="json", include=set(TESTED)),
        "ceph": topology.ceph.pool,
        "smoke": topology.smoke.model_dump(mode="json"),
    }
    if six := [str(address) for address in topology.overlay if address.version == 6]:  # noqa: PLR2004
        facts["six"] = [*six, topology.incus.network_nat6, str(topology.uplink and topology.uplink.gateway6)]
    return hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()[:16]
