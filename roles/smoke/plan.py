"""The names and settings that the smoke test uses, and the digest of the tested configuration."""

import hashlib
import json
from ipaddress import IPv4Interface

from meshctl.topology import Topology, Uplink

RECORD = "user.meshctl.smoke"
"""The cluster-wide Incus configuration key that holds the digest of the configuration that last passed the test."""

VM_RECORD = f"{RECORD}.vm"
"""The Incus configuration key that records the last successful VM test: the configuration digest and the hosts used."""

PROJECT = "meshctl-smoke"
MARK = "user.meshctl"
"""The configuration key that marks a project as created by the smoke test, and therefore as safe to delete."""

FEATURES = {
    "features.images": "true",
    "features.profiles": "true",
    "features.storage.volumes": "true",
    "features.networks": "false",
    MARK: "smoke",
}
"""The configuration of the test project.

The project has its own images and profiles, so the test neither uses nor leaves anything in other projects. It shares
the default project's networks, because they are being tested.
"""

UNHEALED = ("-c", "cluster.evacuate=stop")
"""The Incus options that exclude test instances from automatic failover.

Without these options, a failed host could be fenced only to restart a test instance on another host.
"""

ALIAS = "busybox"

TESTED = frozenset({"port", "remote_pool", "local_pool", "uplink", "network", "network_address"})
"""The keys in the topology's `incus` section that affect the smoke test. Other keys do not change the digest."""

HEADERS = {4: 28, 6: 48}
"""The size of a ping's IP and ICMP headers in bytes, keyed by IP version."""

UPLINK_MTU = 1500
"""The largest packet size for pinging the gateway. The uplink may lack jumbo frames, and OVN does not fragment."""


def instance(node: str) -> str:
    """Return the name of a node's test instance."""
    return f"smoke-{node}"


def image(topology: Topology) -> str:
    """Return the image for the test containers: `smoke.image` if it is set, or else the locally built BusyBox image."""
    return topology.smoke.image or ALIAS


def gateways(topology: Topology) -> list[str]:
    """Return the uplink's gateway addresses for the IP versions that instances use.

    The IPv6 gateway is omitted if IPv6 NAT is off, because it replies only after its administrator has added a route to
    the instances.
    """
    natted = topology.incus.network_nat6
    versions = {one.version for one in topology.overlay if natted or isinstance(one, IPv4Interface)}
    found = topology.uplink.gateways if topology.uplink else ()
    if (bridge := topology.incus.networks.get(topology.incus.uplink)) and bridge.type == "bridge":
        found = tuple(address for address in (bridge.address, bridge.address6) if address)
    return [str(gateway.ip) for gateway in found if gateway.version in versions]


def _uplink(uplink: Uplink | None) -> str:
    """Format the uplink settings as input for the digest of the tested configuration.

    The format must not change. A new format would change the digest, and every existing cluster would repeat the smoke
    test.
    """
    if uplink is None:
        return "None"
    first, last = (uplink.range.first, uplink.range.last) if uplink.range else (None, None)
    dns = tuple(uplink.dns)
    return f"Uplink(gateway={uplink.gateway!r}, {first=}, {last=}, {dns=})"


def digest(topology: Topology) -> str:
    """Return a digest of the tested configuration: hosts, addresses, MTU, pools, networks and the uplink."""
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
    if topology.instance_hosts != topology.nodes:
        facts["instance_hosts"] = [node.name for node in topology.instance_hosts]
    return hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()[:16]
