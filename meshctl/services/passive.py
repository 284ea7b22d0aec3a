"""Let healing and alerts work while a run holds the lock, but only waits or reads. Other runs stay locked out."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.services.onhost import HOLDER, PASSIVE


@asynccontextmanager
async def passive(cluster: Cluster) -> AsyncIterator[None]:
    """Mark the hosts inside. The mark names this run's lock, so one that a killed run leaves means nothing."""
    await _on_all(cluster, ["cp", str(HOLDER), str(PASSIVE)])
    try:
        yield
    finally:
        await _on_all(cluster, ["rm", "-f", str(PASSIVE)])


async def _on_all(cluster: Cluster, argv: Sequence[str]) -> None:
    """A host that is down has neither lock nor mark."""
    await asyncio.gather(*(answer_or_error(host.safeguard(argv)) for host in cluster.hosts.values()))
