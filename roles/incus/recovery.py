"""Recover the Incus database with the surviving host as its only voter.

The procedure follows "How to recover a cluster" on linuxcontainers.org. Instances keep running. The Incus daemon is
killed, because a normal shutdown hangs while the database has no leader.
"""

from pathlib import Path

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.contract.recovery import COPIES, COPY_TIMEOUT, QuorumState, QuorumStatus, Recovery
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output
from meshctl.topology import Node

from .joining import address
from .removal import MEMBERS, members

SERVING = 300.0
"""Seconds to wait for the recovered database to answer.

The database first replays its log, and the other members are listed as Offline for a minute.
"""

LEADERLESS = 10.0
"""Timeout, in seconds, for a query that blocks only if the database has no leader."""

_ONLY_VOTER = (Path(__file__).parent / "only_voter.sh").read_text()


async def quorum_status(node: Node, host: Host, cluster: Cluster) -> QuorumStatus:
    """Report whether the database has a leader, and which members the surviving host's local copy lists."""
    result = await host.query(MEMBERS)
    others = parse_output(host.name, MEMBERS, members, result.stdout) - {address(cluster.topology, node)}
    try:
        await incusapi.read(host, incusapi.MEMBERS, incusapi.members, timeout=LEADERLESS)
    except (CommandError, CommandTimeout):
        return QuorumStatus(
            QuorumState.LOST, f"no leader; members besides {node.name}: {', '.join(sorted(others)) or 'none'}"
        )
    if others:
        return QuorumStatus(QuorumState.OK, f"the database has a leader, and {', '.join(sorted(others))} as members")
    return QuorumStatus(QuorumState.STANDALONE, f"{node.name} is the only member of the database")


async def recover(node: Node, host: Host, cluster: Cluster) -> None:
    """Make the survivor the only voter, start Incus, and wait until its database answers."""
    if (await quorum_status(node, host, cluster)).state is QuorumState.STANDALONE:
        return
    argv = ["sh", "-c", _ONLY_VOTER, "sh", address(cluster.topology, node), COPIES, database.RAFT_NODES]
    await host.run(argv, reason="the other voters of Incus' database were permanently lost", timeout=COPY_TIMEOUT)

    async def silent() -> str:
        seen = await quorum_status(node, host, cluster)
        return "" if seen.state is QuorumState.STANDALONE else seen.detail

    await host.until("Incus' database", silent, timeout=SERVING, every=1)


RECOVERY = Recovery(
    uses=frozenset({"ovn", "ceph_osd"}),  # Incus needs both layers when it starts again
    quorum_status=quorum_status,
    recover=recover,
    ports=lambda topology: (topology.incus.port,),
)
