"""Report the BGP sessions with the provider and the host that holds the gateway address."""

from collections.abc import Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Part,
    State,
    Status,
    answer_or_error,
    host_parts,
    late_hosts,
    no_answer,
    split,
)
from meshctl.services.network.vtysh import ESTABLISHED
from meshctl.topology import Topology
from meshctl.topology.bgp import BgpSection

from .checks import MASTER, UplinkState, uplink_problems
from .role import UplinkRole


async def condition(cluster: Cluster) -> Condition | None:
    """Return the condition of the uplink role, or None if the hosts are not uplink routers."""
    topology = cluster.topology
    if topology.uplink is None or topology.uplink.bgp is None:
        return None
    role = UplinkRole(topology)
    looks, silent = split(await cluster.each(lambda node, host: answer_or_error(role.look(node, host))))
    return derive_condition(topology, topology.uplink.bgp, looks, silent) if looks else no_answer(silent)


def derive_condition(
    topology: Topology, bgp: BgpSection, looks: Mapping[str, UplinkState], silent: Mapping[str, Part]
) -> Condition:
    """Derive the condition of the uplink role, which is broken if no host has a default route to a provider."""
    problems = tuple(uplink_problems(topology, bgp, looks))
    addresses = [str(one) for provider in bgp.providers.values() for one in provider.addresses]
    up = sum(look.sessions.get(address) == ESTABLISHED for look in looks.values() for address in addresses)
    held = [name for name, look in looks.items() if look.vrrp == MASTER]
    gateway = f"; the gateway address is held by {', '.join(held) or 'no host'}" if bgp.vrrp else ""
    cut_off = not any(look.ways_out for look in looks.values())
    if cut_off and late_hosts(silent):
        return no_answer(silent)
    return Condition(
        State.BROKEN if cut_off else State.DEGRADED if problems or silent else State.HEALTHY,
        f"{up} of {len(addresses) * len(topology.nodes)} BGP sessions with the provider{gateway}",
        nodes={**host_parts(looks, problems, {}), **silent},
        problems=problems,
        carries=dict.fromkeys(held, ("the uplink's gateway",)),
    )


STATUS = Status(condition=condition)
