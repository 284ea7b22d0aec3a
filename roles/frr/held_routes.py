"""Keep copies of OSPF's routes in the kernel while the hosts change how they sign their packets.

Two hosts that sign differently drop each other's packets, and FRR has no mode that accepts both. The copies carry the
traffic if a host is late or the run is interrupted. They have the lowest priority, and do not survive a reboot.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology

from . import key, parse
from .ospf import Ospf
from .reach import loopbacks, route_commands

_METRIC = ("metric", str(parse.HELD_METRIC))
_EVERY = 0.3


async def _missing_copies(topology: Topology, node: Node, host: Host) -> tuple[list[list[str]], bool]:
    """Return the commands that create the copies which a host lacks, and whether OSPF routes to any loopback."""
    hops: dict[parse.Route, tuple[str, str]] = {}
    for table in await asyncio.gather(*(host.query(argv) for argv in route_commands(topology))):
        hops |= parse_output(host.name, table.argv, parse.next_hops, table.stdout)
    sources = dict(pair for other in topology.nodes for pair in loopbacks(other, node, topology.families))
    held = {route.destination for route in hops if route.metric == parse.HELD_METRIC}
    learned = {route.destination: hop for route, hop in hops.items() if route.protocol in Ospf.kernel}
    commands = [
        ["ip", "route", "replace", to, "via", gateway, "dev", nic, "onlink", "src", sources[to], *_METRIC]
        for to, (gateway, nic) in learned.items()
        if to in sources and to not in held
    ]
    return commands, bool(learned.keys() & sources)


async def hold(node: Node, cluster: Cluster, conf: str, patience: float) -> bool:
    """Copy a host's routes, and wait until all hosts are prepared for the authentication in the configuration `conf`.

    Return whether the host has routes to lose. Raises WaitError if another host does not take part in the run.
    """
    host = cluster.host(node)
    commands, is_routed = await _missing_copies(cluster.topology, node, host)
    if not is_routed:
        return False
    for command in commands:
        await host.run(command, reason="the routes must stay while the hosts change OSPF's authentication")

    async def is_prepared(other: Node, there: Host) -> bool:
        missing, _ = await _missing_copies(cluster.topology, other, there)
        return not missing or await key.signs_like(there, conf)

    async def probe() -> str:
        late = [name for name, prepared in (await cluster.each(is_prepared)).items() if not prepared]
        return f"{', '.join(late)} would lose routes (run bootstrap on all hosts)" if late else ""

    await host.until("all hosts to prepare for OSPF's new authentication", probe, timeout=patience, every=_EVERY)
    return True


async def release(
    node: Node, cluster: Cluster, conf: str, patience: float, missing_routes: Callable[[], Awaitable[str]]
) -> None:
    """Delete a host's copies when all hosts sign as in `conf`, and OSPF has all its routes.

    Both must last for longer than the hello interval, because an adjacency that is about to expire still has routes.
    """
    host, lasting = cluster.host(node), cluster.topology.ospf.hello + 1
    last_fault = time.monotonic()

    async def probe() -> str:
        nonlocal last_fault
        alike = await cluster.each(lambda _, there: key.signs_like(there, conf))
        late = ", ".join(name for name, is_alike in alike.items() if not is_alike)
        fault = f"the old one is in use on {late} (run bootstrap on all hosts)" if late else await missing_routes()
        if fault:
            last_fault = time.monotonic()
            return fault
        return "the next hello packets are due" if time.monotonic() - last_fault < lasting else ""

    await host.until("OSPF's new authentication", probe, timeout=patience + lasting, every=_EVERY)
    await delete(cluster.topology, host, reason="all hosts use OSPF's new authentication")


async def delete(topology: Topology, host: Host, *, reason: str) -> None:
    """Delete a host's copies."""
    for family in sorted(topology.families):
        await host.run(["ip", f"-{family}", "route", "flush", *_METRIC], reason=reason)
