"""Set the address at which each member's API listens for clients (`core.https_address`).

If the client address equals the cluster address, or is a wildcard that includes it, Incus opens one socket for both.
Changing the client address closes that socket, and Incus does not reopen the cluster address. The member is then cut
off from the cluster until its daemon restarts (see `NetworkUpdateAddress` in Incus 6.0 to 7.0).
"""

from meshctl.contract.membership import despite_errors
from meshctl.host.base import Host
from meshctl.services.incus import daemon
from meshctl.services.network.management import located
from meshctl.topology import Node, Topology, endpoint

from . import joining
from .sockets import CLIENT_ADDRESS_KEY, Api, covers

RESTART = 60.0
"""Seconds to wait for a restarted member to be online again. Its next heartbeat comes after ten seconds."""


def client_address(topology: Topology, node: Node) -> str:
    """Return the value of `core.https_address` that the topology key `incus.api` selects for a node.

    If the management address is selected but is an unresolved DNS name, the cluster address is returned instead.
    """
    port, management = topology.incus.port, node.management_address
    addresses = {
        "management": endpoint(management, port) if management else joining.address(topology, node),
        "all": f":{port}",
        "mesh": joining.address(topology, node),
    }
    return addresses[topology.incus.api]


async def initial_address(topology: Topology, node: Node, host: Host) -> str:
    """Return the address on which a joining host will listen for clients, or "" to use its cluster address."""
    node = await located(node, host)
    available = topology.incus.api == "management" and await _has_management_address(host, node)
    return client_address(topology, node) if available else ""


def kept_address(topology: Topology, node: Node, seen: Api) -> str:
    """Return a standalone server's client address if the server can keep it as a member, and otherwise ""."""
    return seen.configured if _address_is_acceptable(topology, seen, client_address(topology, node)) else ""


async def converge(topology: Topology, node: Node, host: Host, seed: Host, seen: Api) -> None:
    """Set a member's client address from the topology, and wait for the member if that requires a restart."""
    node = await located(node, host)
    members, clients = joining.address(topology, node), client_address(topology, node)
    if _address_is_acceptable(topology, seen, clients) and seen.answers(clients) and seen.answers(members):
        return
    if topology.incus.api == "management" and not await _has_management_address(host, node):
        clients = members  # the host is behind NAT
    if seen.configured == clients and not seen.answers(clients):
        argv = ["incus", "config", "unset", "--target", node.name, CLIENT_ADDRESS_KEY]
        await host.run(argv, reason="Incus opens an address only at startup or when the setting changes")
    if seen.configured != clients or not seen.answers(clients):
        argv = ["incus", "config", "set", "--target", node.name, f"{CLIENT_ADDRESS_KEY}={clients}"]
        await host.run(argv, reason=f"Incus currently listens for clients at {seen.configured or 'no address'}")
    moves_away = covers(seen.configured, members) and not covers(clients, members)
    if moves_away or not seen.answers(members):
        await restart(node, host, seed, "Incus opens its cluster address only when it starts")


def _address_is_acceptable(topology: Topology, seen: Api, clients: str) -> bool:
    """Return whether the member's current `core.https_address` can be kept.

    `clients` is the expected address. A manually set wildcard address that includes it is also accepted, unless the
    topology sets `incus.api`.
    """
    by_hand = "api" not in topology.incus.model_fields_set and covers(seen.configured, clients)
    return seen.configured == clients or by_hand


async def restart(node: Node, host: Host, seed: Host, reason: str) -> None:
    """Restart a member's daemon, and wait until the cluster lists the member as online."""
    await daemon.restart(host, reason=f"{reason}; instances keep running")
    back = despite_errors(lambda: joining.why_not_joined(seed, host, node.name))
    await host.until(f"{node.name} in the cluster", back, timeout=RESTART)


async def _has_management_address(host: Host, node: Node) -> bool:
    """Return whether the management address is assigned to the host, which is not the case behind NAT."""
    if not node.management_address:
        return False
    return bool((await host.query(["ip", "-o", "addr", "show", "to", node.management])).stdout)
