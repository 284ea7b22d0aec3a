"""Check that instances can resolve DNS names.

A failure is reported but does not fail the smoke test, because not every network has a name server.
"""

from collections.abc import Iterable, Mapping

from meshctl.host.base import Host
from meshctl.services.incus import creation
from meshctl.services.network import nameservers
from meshctl.topology import Topology

from .parse import Pings


async def servers(topology: Topology, host: Host) -> list[str]:
    """Return the name servers that instances use: those of the uplink network, or else its gateway.

    The list is empty if neither Incus nor the host has a name server, because DNS is then not expected to work.
    """
    if topology.uplink is None:
        return []
    uplink = await creation.network(host, topology.incus.uplink)
    if configured := uplink.config.get("dns.nameservers", "") if uplink else "":
        return [server.strip() for server in configured.split(",")]
    host_servers = await nameservers.usable(host, topology)
    return [str(gateway.ip) for gateway in topology.uplink.gateways] if host_servers else []


def failure_note(asked: Iterable[str], found: Mapping[str, Pings]) -> str:
    """Return a message that lists the name servers that no instance could reach, or "" if every server replied."""
    errors = {server: {pings.names.get(server, "") for pings in found.values()} for server in asked}
    faults = [f"{server} ({', '.join(sorted(words))})" for server, words in errors.items() if words and "" not in words]
    if not faults:
        return ""
    return (
        f"instances cannot resolve names, because the name server does not respond: {', '.join(faults)}. "
        "Configure a working server (`uplink.dns` in the topology), and run bootstrap again"
    )
