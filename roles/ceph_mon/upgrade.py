"""Upgrade the Ceph monitors, before the managers and the OSDs.

Ceph's release notes prescribe this order: https://docs.ceph.com/en/latest/releases/
"""

from meshctl.contract.cluster import Cluster
from meshctl.contract.upgrade import Daemons, Upgrade, release
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import drain_watch
from meshctl.topology import Node

from .maintenance import blockers, drain, restore

PACKAGES = ("ceph-mon", "ceph-common")

SPAN = 2
"""The maximum number of major Ceph releases between the old and new versions in a single upgrade.

See https://docs.ceph.com/en/latest/releases/general/
"""


def unsupported(old: str, new: str) -> str:
    """Return the reason why Ceph cannot be upgraded from `old` to `new`, or "" if it can.

    Ceph daemons are compatible only with the two previous major releases.
    """
    before, after = release(old)[0], release(new)[0]
    if before <= after <= before + SPAN:
        return ""
    return (
        f"Ceph {before} can be upgraded to {before + SPAN} at most, and cannot be downgraded; "
        "install an intermediate release first"
    )


async def restart(node: Node, host: Host, cluster: Cluster) -> None:
    """Take the monitor out of the quorum, restart it, and wait until it has rejoined."""
    if reasons := await blockers(node, cluster):
        raise RefusedError(
            node.name, f"the monitor cannot be stopped safely: {'; '.join(reasons)}", advice="See `ceph -s`."
        )
    await drain_watch.start(node, host, cluster)
    await drain(node, host, cluster)
    await restore(node, host, cluster)
    await drain_watch.stop(host)


UPGRADE = Upgrade(
    packages=PACKAGES,
    daemons=(
        Daemons(
            "monitors",
            ("ceph-mon@*.service",),
            PACKAGES,
            "each monitor leaves the quorum, restarts and rejoins",
            restart,
        ),
    ),
    unsupported=unsupported,
)
