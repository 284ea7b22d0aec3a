"""Find the instances that currently use the NAS through a NAT bridge."""

from ipaddress import IPv4Address, IPv6Address

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.network import deadman
from meshctl.services.parsing import parse_output
from meshctl.topology import Topology

from .nas import NasRule, nas_rules
from .parse import interface_networks, tracked_connections

HAS_NAS_RULES = ("grep", "-qs", "chain nas {", deadman.FILTER)
ADDRESSES = ("ip", "-o", "address", "show")
CONNTRACK = "/proc/net/nf_conntrack"


async def refuse_nas_clients(topology: Topology, host: Host, cluster: Cluster) -> None:
    """Check that closing the NAS to instances for the first time would not take a share from any of them.

    Raises RefusedError if an instance uses the NAS and is not in `firewall.nas_clients`. Otherwise, a note tells the
    operator about the new restriction.
    """
    rules = nas_rules(topology)
    if not rules or (await host.query(HAS_NAS_RULES, ok=(0, 1, 2))).ok:
        return
    allowed = topology.firewall.nas_clients
    clients = [one for one in await _nas_clients(host, rules) if not any(one in prefix for prefix in allowed)]
    if clients:
        listed = ", ".join(f'"{one}"' for one in [*allowed, *clients])
        raise RefusedError(
            host.name,
            f"instances use the NAS through a NAT bridge, with the host's address: {', '.join(map(str, clients))}",
            advice="The firewall would reject their next connection. In the topology, "
            f"`firewall: {{nas_clients: [{listed}]}}` admits them; the address of an OVN router admits its whole "
            "network. You can delete an entry again after that run.",
        )
    cluster.note(
        "the firewall will close the NAS to instances behind a NAT bridge (see docs/reference/ports.md); "
        "list exceptions in `firewall.nas_clients`"
    )


async def _nas_clients(host: Host, rules: list[NasRule]) -> list[IPv4Address | IPv6Address]:
    """Return the addresses behind the NAT bridges that have a connection which the rules would reject.

    A kernel without CONFIG_NF_CONNTRACK_PROCFS does not list its connections, so the result is empty there.
    """
    ports = "|".join(map(str, sorted({port for rule in rules for port in rule.ports})))
    argv = ["grep", "-sE", f" dport=({ports}) .*ASSURED", CONNTRACK]
    tracked = parse_output(host.name, argv, tracked_connections, (await host.query(argv, ok=(0, 1, 2))).stdout)
    networks = parse_output(host.name, ADDRESSES, interface_networks, (await host.query(ADDRESSES)).stdout)
    clients = set()
    for rule in rules:
        subnets = [subnet for bridge in rule.bridges for subnet in networks.get(bridge, ())]
        for one in tracked:
            if one.translated and rule.covers(one.destination, one.port) and any(one.source in net for net in subnets):
                clients.add(one.source)
    return sorted(clients, key=lambda address: (address.version, address))
