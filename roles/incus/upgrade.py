"""Restart Incus after a package upgrade.

A member with a newer database schema or API waits until all other members have the same version
(https://linuxcontainers.org/incus/docs/main/howto/cluster_manage/). A member with the older version refuses to start
once another member has been upgraded. All daemons therefore restart at the same time. Instances and their networks keep
running during the restart.
"""

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.host.base import Host
from meshctl.services.incus import daemon
from meshctl.topology import Node

from .maintenance import database_error

PACKAGES = ("incus", "incus-client")

UNIT = "incus.service"


async def restart(node: Node, host: Host, cluster: Cluster) -> None:
    """Restart the daemon, and wait until it responds."""
    del node, cluster
    await daemon.restart(host, reason="Incus still runs the old code; instances keep running", seconds=RESTORE_TIMEOUT)
    await host.until("Incus", lambda: database_error(host), timeout=RESTORE_TIMEOUT)


def untested(version: str) -> str:
    """Return why meshctl may not work with a version of Incus, or "" if it is tested."""
    if database.is_tested(version):
        return ""
    series = " and ".join(database.TESTED)
    return f"healing and restores use the private database of Incus, and are tested only with Incus {series}"


UPGRADE = Upgrade(
    packages=PACKAGES,
    untested=untested,
    daemons=(
        Daemons(
            "Incus", (UNIT,), PACKAGES, "all members restart together; instances keep running", restart, together=True
        ),
    ),
)
