"""Remove meshctl's FRR configuration from a host.

The FRR package stays installed. Its service is disabled, but the operator can still start it.
"""

import asyncio

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Files, Host, text
from meshctl.services.systemd.removal import erase, present, stop
from meshctl.services.templates import environment
from meshctl.topology import Node

from . import held_routes, static
from .vty import CONF, DAEMONS, OURS, UNIT


def defaults() -> Files:
    """Return an FRR configuration that routes nothing, including the daemons file that FRR needs to start."""
    daemons = environment(__package__).get_template("package.daemons.j2").render()
    contents = {CONF: "log syslog informational\n", DAEMONS: daemons}
    return {path: text(content, mode=0o640, owner="frr", group="frr") for path, content in contents.items()}


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the routing configuration that removal would delete from the host."""
    del node, cluster
    frr, files = await asyncio.gather(host.query(OURS, ok=None), static.leftovers(host))
    return [*(["routing by FRR"] if frr.ok else []), *(["static routes"] if files else [])]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove static routes, stop FRR (which withdraws its routes) and delete its configuration history."""
    del node
    if files := await static.leftovers(host):
        await static.remove_routes(cluster.topology, host, files)
    if (await host.query(OURS, ok=None)).ok:
        reason = "the cluster is being destroyed"
        await held_routes.delete(cluster.topology, host, reason=reason)
        await stop(host, UNIT, reason=reason)
        await erase(host, *await present(host, "/var/lib/frr/commit-*"), reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove, defaults=defaults)
