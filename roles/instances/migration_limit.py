"""Let live migrations use most of a cable, instead of QEMU's 128 MiB/s.

Incus 7.0.2 has no setting for that limit, so the default profile sends QEMU a command whenever a machine starts or
arrives on a host. Incus forbids such a command in a restricted project.
"""

import asyncio
from itertools import permutations

from meshctl.agent.instances.inventory import TRUE
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.virtualization import START_COMMANDS, is_own_command, migration_command
from meshctl.services.network.speeds import nic_rates
from meshctl.topology import Node

from . import default_profile

CABLE_SHARE = 0.7
"""The fraction of a cable that a migration may use. The rest is for Ceph."""

_PROJECT = "/1.0/projects/default"


async def read_change(host: Host, cluster: Cluster) -> str | None:
    """Return the new value of the default profile's key, or None if the key stays. An empty value deletes it."""
    config, project, rate = await asyncio.gather(
        incusapi.read(host, incusapi.DEFAULT_PROFILE, incusapi.config),
        incusapi.read(host, _PROJECT, incusapi.config),
        _slowest_connection(cluster),
    )
    forbidden = project.get("restricted", "").lower() in TRUE
    return new_value(config.get(START_COMMANDS, ""), rate, forbidden=forbidden)


def new_value(present: str, rate: float, *, forbidden: bool) -> str | None:
    """Return what `read_change` returns, for cables with `rate` bytes per second, or 0 if that is unknown."""
    if present and not is_own_command(present):
        return None
    if forbidden:
        return "" if present else None
    wanted = migration_command(round(rate * CABLE_SHARE))
    return wanted if rate and wanted != present else None


async def apply_change(host: Host, cluster: Cluster, value: str | None) -> None:
    """Set or delete the key as `read_change` has decided."""
    if value is not None:
        reason = "live migrations follow the cables' speed" if value else "the project default is restricted"
        await default_profile.set_key(host, cluster, f"{START_COMMANDS}={value}", reason=reason)


async def _slowest_connection(cluster: Cluster) -> float:
    """Return the bytes per second between the slowest pair of hosts with instances, or 0 if no speed is known."""
    pairs = permutations(cluster.topology.instance_hosts, 2)
    rates = await asyncio.gather(*(_rate(cluster.hosts[node.name], node, peer) for node, peer in pairs))
    return min(filter(None, rates), default=0)


async def _rate(host: Host, node: Node, peer: Node) -> float:
    """Return the speed of the fastest port that leads to a peer. The slower ones serve only after its failure."""
    return max(await nic_rates(host, [port.nic for port in node.ports if port.peer == peer.name]), default=0)
