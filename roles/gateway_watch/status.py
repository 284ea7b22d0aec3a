"""Report which hosts have a carrier on their uplink and can therefore be the gateway."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace

from meshctl.agent.observer.uplink import DOWN, SILENT
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    LATE,
    Condition,
    KnownIssue,
    State,
    Status,
    answer_or_error,
    host_parts,
    late_hosts,
    no_answer,
    split,
)
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.observations import read_observation
from meshctl.topology import Node, Topology
from meshctl.topology.duties import full_hosts

from . import role

UPLINK_DOWN = KnownIssue(
    "uplink-down", "A host's uplink has no carrier, so the host cannot be the gateway for instances."
)


async def condition(cluster: Cluster) -> Condition | None:
    """Return the health of the uplinks, or None if there is no uplink or no host answers.

    Hosts that are down are ignored here, because other roles report them.
    """
    if cluster.topology.uplink is None:
        return None
    looks, silent = split(
        await cluster.each(
            lambda node, host: answer_or_error(_read_uplink(cluster.topology, node, host)), full_hosts(cluster.topology)
        )
    )
    if not looks:
        return None
    if late_hosts(silent) and not any(carrier for carrier, _, _ in looks.values()):
        return no_answer(silent)
    problems = [one for _, _, own in looks.values() for one in own]
    found = derive_condition(cluster.topology, {name: carrier for name, (carrier, _, _) in looks.items()}, problems)
    uplinks = found.uplinks - {name for name, (_, is_silent, _) in looks.items() if is_silent}
    return replace(found, uplinks=uplinks, nodes={**found.nodes, **dict.fromkeys(late_hosts(silent), LATE)})


async def _read_uplink(topology: Topology, node: Node, host: Host) -> tuple[bool, bool, list[Problem]]:
    """Return whether the uplink has a carrier, whether it is silent all the same, and the service's problems."""
    state, seen, unit = await asyncio.gather(
        host.read(f"/sys/class/net/{node.uplink_plug}/operstate"),
        read_observation(topology, host),
        role.read_unit(host),
    )
    problems = role.problems(node.name, unit)
    return state is not None and state.strip() not in DOWN, bool(seen.record and seen.record.has(SILENT)), problems


def derive_condition(topology: Topology, carriers: Mapping[str, bool], problems: Sequence[Problem]) -> Condition:
    """Derive the health of the uplinks from the carrier state on each host.

    If no uplink has a carrier, instances cannot reach external networks.
    """
    working = frozenset(name for name, carrier in carriers.items() if carrier)
    effect = "Meanwhile, another host is the gateway." if working else "No instance can reach external networks."
    fix = f"Check the cable and the switch port. {effect}"
    nics = {name: topology.node(name).uplink_plug for name, carrier in carriers.items() if not carrier}
    findings = tuple(
        UPLINK_DOWN.on(name, f"{nic} has no carrier", fix, f"ip link show {nic}") for name, nic in nics.items()
    )
    return Condition(
        State.BROKEN if not working else State.DEGRADED if findings or problems else State.HEALTHY,
        f"{len(working)} of {len(full_hosts(topology))} uplinks have a carrier",
        host_parts(carriers, problems, {}),
        findings=findings,
        problems=tuple(problems),
        uplinks=working,
    )


STATUS = Status(condition=condition, known_issues=(UPLINK_DOWN,))
