"""Detect cables that work in only one direction, for example because one transceiver or fibre is broken.

A ping needs both directions, so it cannot distinguish such a cable from a dead one. The OSPF neighbour lists show the
difference, because one end still receives hello packets.
"""

import asyncio
from collections.abc import Collection, Mapping

from meshctl.contract.condition import answer_or_error
from meshctl.contract.role import Problem
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.network import vtysh
from meshctl.services.parsing import parse_output
from meshctl.topology import Cable, End, Topology

_SHOW = {4: "show ip ospf neighbor", 6: "show ipv6 ospf6 neighbor"}


async def one_way_cables(topology: Topology, hosts: Mapping[str, Host], silent: Collection[int]) -> dict[int, End]:
    """Map the index of each one-way cable to the cable end that receives nothing.

    `silent` contains the indexes of the cables on which pings failed; only these cables are checked. The result is
    empty if the topology does not use OSPF.
    """
    if not silent or topology.routing.protocol != "ospf":
        return {}
    cables = {index: topology.cables[index] for index in silent if not topology.cables[index].shared}
    names = sorted({end.node for cable in cables.values() for end in (cable.a, cable.b)} & hosts.keys())
    heard = dict(
        zip(names, await asyncio.gather(*(_nics_with_neighbours(topology, hosts[name]) for name in names)), strict=True)
    )
    found = {}
    for index, cable in cables.items():
        hearing = [end for end in (cable.a, cable.b) if end.nic in (heard.get(end.node) or ())]
        if len(hearing) == 1 and None not in (heard.get(cable.a.node), heard.get(cable.b.node)):
            found[index] = cable.b if hearing == [cable.a] else cable.a
    return found


async def _nics_with_neighbours(topology: Topology, host: Host) -> frozenset[str] | None:
    """Return the NICs on which the host receives OSPF hellos, or None if FRR gives no valid answer."""

    async def ask() -> frozenset[str] | None:
        result = await host.query(
            vtysh.show_command(*(f"{_SHOW[family]} json" for family in sorted(topology.families))), ok=None
        )
        return (
            parse_output(host.name, result.argv, vtysh.nics_with_neighbours, result.stdout)
            if result.stdout.strip()
            else None
        )

    answer = await answer_or_error(ask())
    return None if isinstance(answer, HostError) else answer


def problem(topology: Topology, cable: Cable, end: End) -> Problem:
    """Describe the problem that a cable works in only one direction. `end` is the side that receives nothing."""
    other = cable.b if end == cable.a else cable.a
    return Problem(
        end.node,
        f"{cable} works in one direction only: {end} receives nothing",
        expected="both ends receive packets",
        seen=f"{other} receives packets from {end}, but {end} receives none from {other}",
        command=f"vtysh -c '{_SHOW[min(topology.families)]}'",
        advice=f"Check the transmitter at {other}, the receiver at {end}, and the fibre or wire pair between them.",
    ).with_alert("cable-down", cable=cable.label)
