"""Remove Ceph's configuration, keys and daemon stores from a host."""

from meshctl.agent import ceph_keys
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.ceph import CONF
from meshctl.services.systemd.removal import erase, fates, give_back, present, stop
from meshctl.services.systemd.resident import retire
from meshctl.topology import Node

from .role import ADMIN, INCUS, INTERIM_KEYRING

MESHCTL_DIRECTORY = "/var/lib/ceph/meshctl"
"""The directory with the cluster's initial keyring. If it is missing, meshctl did not create the cluster."""

UNITS = (
    *("ceph.target", "ceph-mon.target", "ceph-mgr.target", "ceph-mon.service"),
    *("ceph-mon@*", "ceph-mgr@*", "ceph-crash.service"),
)


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the Ceph monitor, manager and keys that `remove` would delete from the host.

    The monitor holds the maps that Ceph needs to locate all data.
    """
    del cluster
    if not await present(host, MESHCTL_DIRECTORY):
        return []
    if not node.voter:
        return [f"Ceph's configuration and keys on {node.name}"]
    if node.witness:
        return [f"Ceph monitor {node.name}, with its keys"]
    return [f"Ceph monitor and manager {node.name}, with their keys"]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the daemons, and remove their stores, the keys and the cluster's configuration."""
    del cluster
    if not await present(host, MESHCTL_DIRECTORY):
        return
    reason = "the cluster is being destroyed"
    await retire(host, ceph_keys.UNIT, reason=reason)
    await stop(host, *UNITS, reason=reason)
    stores = (f"/var/lib/ceph/mon/ceph-{node.name}*", f"/var/lib/ceph/mgr/ceph-{node.name}", "/var/lib/ceph/osd/ceph-*")
    paths = await present(
        host, *stores, INTERIM_KEYRING, "/var/lib/ceph/bootstrap-osd/ceph.keyring", "/var/lib/ceph/crash/*/*"
    )
    await erase(host, *paths, reason=reason)
    # If ceph.conf is no longer managed by meshctl, the keyrings belong to the operator again.
    keys = (ADMIN, INCUS) if await fates(host, [CONF]) else ()
    await give_back(host, (ADMIN, INCUS, CONF), certain=keys, reason=reason)
    await erase(host, MESHCTL_DIRECTORY, reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove)
