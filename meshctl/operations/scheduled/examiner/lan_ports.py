"""Find a dead management port. `doctor` notices one when it connects, but the examiner connects through the mesh."""

import asyncio
from collections.abc import Collection, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError

Pair = tuple[str, str]


async def dead_lan_ports(cluster: Cluster) -> dict[str, str]:
    """Let each host ping the management address of the next, and return each host with a dead port and a neighbour."""
    names = list(cluster.hosts)
    pairs = list(zip(names, [*names[1:], *names[:1]], strict=True))
    lost = await asyncio.gather(*(_is_lost(cluster, sender, receiver) for sender, receiver in pairs))
    return cut_off_hosts(pairs, [pair for pair, is_lost in zip(pairs, lost, strict=True) if is_lost])


def cut_off_hosts(pairs: Sequence[Pair], lost: Collection[Pair]) -> dict[str, str]:
    """Return the hosts that neither reach the next host nor are reached by the previous one, each with the latter.

    If all pings are lost, nothing is known, because the LAN may filter them.
    """
    if len(lost) == len(pairs):
        return {}
    failed_senders = {sender for sender, _ in lost}
    return {receiver: sender for sender, receiver in lost if receiver in failed_senders}


async def _is_lost(cluster: Cluster, sender: str, receiver: str) -> bool:
    address = cluster.topology.node(receiver).management
    ping = ["ping", "-nqc1", "-i0.5", "-w3", "--", address]
    answer = await answer_or_error(cluster.hosts[sender].query(ping, ok=None, timeout=10))
    return not isinstance(answer, HostError) and not answer.ok
