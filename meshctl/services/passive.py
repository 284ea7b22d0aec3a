"""Resume automatic failover and alerts while a meshctl run is only waiting or reading.

Both are normally paused while a run holds the cluster lock. The run keeps the lock, so no other run can start.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from meshctl.agent.system import HOLDER, PASSIVE
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error


@asynccontextmanager
async def passive(cluster: Cluster) -> AsyncIterator[None]:
    """Resume automatic failover and alerts on all hosts while the `with` block runs.

    A marker file on each host signals this state. The file is valid only for the lock of the current run, so a file
    that a killed run leaves behind has no effect.
    """
    await _on_all(cluster, ["cp", HOLDER, PASSIVE])
    try:
        yield
    finally:
        await _on_all(cluster, ["rm", "-f", PASSIVE])


async def _on_all(cluster: Cluster, argv: Sequence[str]) -> None:
    """Run a command on all hosts. Failures are ignored, because a host that is down has no lock files to update."""
    await asyncio.gather(*(answer_or_error(host.safeguard(argv)) for host in cluster.hosts.values()))
