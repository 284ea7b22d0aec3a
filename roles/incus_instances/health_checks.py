"""Turn on the health checks of load balancers. Incus accepts one only if every backend has a port in OVN."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address

from meshctl.agent.instances.inventory import TRUE
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.northbound import remote_options
from meshctl.topology import Topology
from meshctl.topology.networks import HEALTH_CHECK, BalancerSection

_PORTS = ("--no-leader-only", "--bare", "--columns=addresses,dynamic_addresses", "list", "Logical_Switch_Port")


def checked_balancers(topology: Topology) -> Iterator[tuple[str, IPv4Address | IPv6Address, BalancerSection]]:
    """Yield the network, the address and the section of each load balancer that has a health check."""
    for name, network in topology.incus.networks.items():
        yield from ((name, listen, one) for listen, one in network.load_balancers.items() if one.has_health_check)


async def turn_on(host: Host, cluster: Cluster) -> None:
    """Turn on each configured health check that is off, or note the backends that it waits for."""
    for network, listen, section in checked_balancers(cluster.topology):
        config = await incusapi.read(host, f"/1.0/networks/{network}/load-balancers/{listen}", incusapi.config)
        if config.get(HEALTH_CHECK, "").lower() in TRUE:
            continue
        if missing := await _backends_without_port(host, cluster.topology, section):
            cluster.note(
                f"the load balancer {listen} works without its health check, because no running instance has "
                f"{' or '.join(missing)}; start it, and run bootstrap again"
            )
            continue
        argv = ["incus", "network", "load-balancer", "set", network, str(listen), f"{HEALTH_CHECK}=true"]
        await host.run(argv, reason=f"the health check of the load balancer {listen} is off", timeout=incusapi.CHANGE)


async def _backends_without_port(host: Host, topology: Topology, section: BalancerSection) -> list[str]:
    listing = await host.query(["ovn-nbctl", *remote_options(topology, topology.node(host.name)), *_PORTS])
    backends = {str(address) for port in section.ports for address in port.addresses}
    return sorted(backends - set(listing.stdout.split()))
