"""Choose name servers for physical networks that have no `dns` key in the topology.

By default, Incus uses the gateway as the name server, but the gateway may not serve DNS.
"""

from dataclasses import replace

from meshctl.host.base import Host
from meshctl.services.incus import Resource
from meshctl.services.incus.creation import Wanted
from meshctl.services.network import nameservers
from meshctl.topology import Topology

KEY = "dns.nameservers"


async def with_name_servers(host: Host, topology: Topology, network: Wanted, seen: Resource | None) -> Wanted:
    """Return the network with the host's name servers added, if the network is new or its gateway cannot serve DNS.

    The gateway cannot serve DNS if the cluster's own hosts act as the gateway. Any other existing network is left
    unchanged, because its instances may rely on the gateway for DNS.
    """
    there = seen is not None and seen.created_on(network.per_member)
    idle = topology.uplink is not None and topology.uplink.held_by_hosts and network.name == topology.incus.uplink
    if network.kind != "physical" or KEY in network.config or (there and not idle) or (seen and seen.config.get(KEY)):
        return network
    if found := ",".join(await nameservers.usable(host, topology)):
        return replace(network, config={**network.config, KEY: found})
    return network


def equivalent_name_servers(network: Wanted, seen: Resource) -> str:
    """Return a temporary `dns.nameservers` value if the uplink's gateway is changing, and otherwise "".

    Incus 6.0 updates the OVN networks on an uplink only when `dns.nameservers` changes (handleDependencyChange in
    driver_ovn.go). Setting a temporary value therefore makes those networks pick up the new gateway.

    The temporary value names the same servers, but repeats the first server. If no name servers are configured, the
    value lists the gateways, which are the default name servers.
    """
    gateways = {key: value for key, value in network.config.items() if key in {"ipv4.gateway", "ipv6.gateway"}}
    if network.kind != "physical" or all(seen.config.get(key) == value for key, value in gateways.items()):
        return ""
    configured = network.config.get(KEY) or seen.config.get(KEY, "")
    servers = configured.split(",") if configured else [one.split("/")[0] for one in gateways.values()]
    return ",".join([*servers, servers[0]] if configured else servers)
