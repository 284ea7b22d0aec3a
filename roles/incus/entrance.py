"""Find the addresses at which clients outside the mesh can reach Incus."""

import asyncio
from collections.abc import Collection, Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.contract.trust import Entrance
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.topology import Node, Topology, endpoint

from . import joining, parse
from .parse import Server
from .sockets import CLIENT_ADDRESS_KEY, canonical, covers

# Incus serves its web interface from the directory in INCUS_UI. Packages that include the interface set it.
_WEB = r"""
pid=$(systemctl show -P MainPID incus.service) && [ "$pid" != 0 ] || exit 0
folder=$(tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^INCUS_UI=//p')
[ -z "$folder" ] || [ ! -e "$folder/index.html" ] || echo yes
"""


async def entrance(cluster: Cluster) -> Entrance:
    """Return the client addresses, certificate fingerprint and web URL that the reachable hosts report."""
    hosts = list(cluster.hosts.values())
    answers = await asyncio.gather(*(answer_or_error(_read_server(host)) for host in hosts))
    found = {host.name: one for host, one in zip(hosts, answers, strict=True) if not isinstance(one, HostError)}
    servers = {name: server for name, (server, _) in found.items()}
    return from_servers(cluster.topology, servers, [name for name, (_, web) in found.items() if web])


async def _read_server(host: Host) -> tuple[Server, bool]:
    return await asyncio.gather(incusapi.read(host, "/1.0", parse.server), has_web(host))


async def has_web(host: Host) -> bool:
    """Return whether the running daemon serves a web interface."""
    return bool((await host.query(["sh", "-c", _WEB])).stdout)


def from_servers(topology: Topology, servers: Mapping[str, Server], web: Collection[str]) -> Entrance:
    """Build the connection details from the members' answers. `web` names the members with a web interface."""
    nodes = sorted(topology.nodes, key=lambda node: node.name not in servers)
    at = {node.name: address for node in nodes if (address := _address(topology, node, servers.get(node.name)))}
    shown = next((address for name, address in at.items() if name in web), "")
    fingerprint = next((server.fingerprint for server in servers.values()), "")
    shared = [endpoint(topology.floating.address, topology.incus.port)] if topology.floating else []
    if shared and shown and all(node.name in web for node in nodes if node.name in servers and not node.witness):
        shown = shared[0]
    scripted = [server for server in servers.values() if server.config.get("authorization.scriptlet")]
    return Entrance(
        (*shared, *at.values()),
        fingerprint,
        f"https://{shown}/ui/" if shown else "",
        tenants_need_bootstrap=bool(scripted),
        administrators_need_bootstrap=any(map(_asks_scriptlet_for_administrators, scripted)),
    )


def _asks_scriptlet_for_administrators(server: Server) -> bool:
    return not server.routes_clients or server.config.get("authorization.client.tls") == "scriptlet"


def _address(topology: Topology, node: Node, server: Server | None) -> str:
    """Return a member's client address, or "" if the member listens only in the mesh.

    For a member that is down, the address is taken from the topology.
    """
    members, port = joining.address(topology, node), topology.incus.port
    management_ip = node.management_address
    management = endpoint(management_ip, port) if management_ip else f"{node.management}:{port}"  # a DNS name
    if server is None:
        return "" if topology.incus.api == "mesh" else management
    configured = canonical(server.config.get(CLIENT_ADDRESS_KEY, ""))
    if covers(configured, management):
        return management
    return "" if configured == members else configured
