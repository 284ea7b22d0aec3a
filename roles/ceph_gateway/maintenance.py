"""Stop and start an object gateway for maintenance. Clients use the gateways of other hosts meanwhile."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import STOP_TIMEOUT, Maintenance
from meshctl.host.base import Host
from meshctl.services.ceph import start
from meshctl.services.ceph.gateway_hosts import gateway_unit
from meshctl.services.systemd.units import units
from meshctl.topology import Node


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the host's gateway, which first finishes its current requests."""
    del cluster
    unit = gateway_unit(node)
    if (await units(host, unit))[unit].runs:
        reason = "stopping the gateway for maintenance; clients use the gateways of other hosts"
        await host.run(["systemctl", "stop", unit], reason=reason, timeout=STOP_TIMEOUT)


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the host's gateway if its unit is enabled."""
    del cluster
    seen = await units(host, gateway_unit(node))
    if seen[gateway_unit(node)].enabled:
        await start(host, seen, gateway_unit(node))


MAINTENANCE = Maintenance(drain=drain, restore=restore)
