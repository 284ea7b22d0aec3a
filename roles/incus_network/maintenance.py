"""Ensure after maintenance that OVN can again use every host as the gateway between the overlay and the uplink."""

from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT, Maintenance
from meshctl.errors import WaitError
from meshctl.host.base import Host
from meshctl.topology import Node

from . import gateways

BY_ITSELF = 15.0
"""Seconds to wait for Incus to add a restored host as a gateway chassis."""


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Wait until OVN lists all online hosts as gateway chassis, and restart Incus on any host that stays unlisted."""
    del node
    if cluster.topology.uplink_network is None:
        return
    names: list[str] = []

    async def missing() -> str:
        names[:] = await gateways.missing_members(cluster.topology, host)
        return "; ".join(f"{name} is not a gateway" for name in names)

    with suppress(WaitError):
        await host.until("the overlay's gateways", missing, timeout=BY_ITSELF)
        return
    await gateways.restart_members(cluster.topology, cluster.hosts, names, timeout=RESTORE_TIMEOUT)
    await host.until("the overlay's gateways", missing, timeout=RESTORE_TIMEOUT)


MAINTENANCE = Maintenance(restore=restore)
