"""Remove the monitor of a host that is no longer a voter."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import FAILURE_DETECTION, despite_errors
from meshctl.host.base import Host
from meshctl.services.ceph import ask, mon_socket
from meshctl.services.systemd.removal import erase, present, stop
from meshctl.services.voters import JOIN_TIMEOUT, why_still_needed
from meshctl.topology import Node

from . import maintenance, parse
from .membership import read_monitors, remove_from_monmap


async def remove_monitor(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the host's monitor, if it has one, as soon as all configured voters are in the quorum.

    The store is deleted before the entry in the monmap, because a store whose monitor was removed can never start
    again. After an interruption, the operator can therefore either repeat or undo the edit.
    """
    store = f"/var/lib/ceph/mon/ceph-{node.name}"
    if not (await present(host, store) or await _in_monmap(node, cluster)):
        return

    async def needed() -> str:
        members, quorum = await read_monitors(host)
        return why_still_needed(cluster.topology, node, quorum, len(members))

    await host.until("the monitors of all voters", despite_errors(needed), timeout=JOIN_TIMEOUT)
    reason = f"{node.name} is no longer a voter"
    await maintenance.drain(node, host, cluster)
    await stop(host, f"ceph-mon@{node.name}.service", reason=reason)
    await erase(host, store, reason=reason)
    removed = despite_errors(lambda: remove_from_monmap(node, host, reason))
    await host.until(f"a monmap without {node.name}", removed, timeout=FAILURE_DETECTION)


async def _in_monmap(node: Node, cluster: Cluster) -> bool:
    """Return whether the first voter's monitor is running and lists the node. This query needs no quorum."""
    voter = cluster.topology.voters[0]
    (answer,) = await ask(cluster.host(voter), {"prefix": "mon_status", "to": mon_socket(voter.name)}, ok=None)
    return answer.status == 0 and node.name in answer.read(parse.mon_status).monmap
