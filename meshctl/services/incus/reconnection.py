"""Keep requests away from Incus members until they have restarted and the other members have reconnected.

A restarted member is listed as online at once, but the others reconnect to it only at the next heartbeat. Until then,
they refuse requests for it with "Server isn't ready yet" (`EventListenerWait` in events.go).
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import despite_errors
from meshctl.services import incus as incusapi

_HEARTBEATS = 60.0
"""Seconds to wait for the connection. Incus sends a heartbeat every ten seconds."""


@asynccontextmanager
async def restarting(cluster: Cluster, names: Sequence[str]) -> AsyncIterator[None]:
    """Hold up parallel steps while the block restarts these members, until requests reach them. Raises WaitError."""
    host = cluster.leader

    async def forwarded() -> str:
        for name in names:
            await incusapi.read(host, f"/1.0?target={name}", incusapi.config)
        return ""

    async with cluster.incus_lock:
        yield
        await host.until("Incus to reach the restarted members", despite_errors(forwarded), timeout=_HEARTBEATS)
