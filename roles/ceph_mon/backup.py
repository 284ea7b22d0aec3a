"""Back up Ceph's keys, configuration and maps.

A complete monitor store is copied only on request. The Ceph manual warns against restoring an old store, because an old
store lacks newer OSD maps and keys.

If all monitor stores are lost, they are rebuilt from the OSDs with `ceph-objectstore-tool --op update-mon-db` and
`ceph-monstore-tool rebuild`. A rebuild cannot recover the authentication keys, the configuration database or the
config-key store, so the backup saves these three. The maps are saved as a record of the cluster's layout. See
https://docs.ceph.com/en/reef/rados/troubleshooting/troubleshooting-mon/#recovery-using-osds
"""

import asyncio
from collections.abc import AsyncIterator

from meshctl.contract.backup import Backup, Piece, files, large, output
from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.systemd import watchdog
from meshctl.topology import Node

from . import maintenance

_OUT = ("-o", "/dev/stdout")
_SHARED = {
    "ceph/auth.keyring": ("auth", "export"),
    "ceph/config.json": ("config", "dump", "-f", "json"),
    "ceph/config-key.json": ("config-key", "dump", "-f", "json"),
    "ceph/monmap": ("mon", "getmap", *_OUT),
    "ceph/osdmap": ("osd", "getmap", *_OUT),
    "ceph/crushmap": ("osd", "getcrushmap", *_OUT),
    "ceph/osd-dump.json": ("osd", "dump", "-f", "json"),
    "ceph/osd-metadata.json": ("osd", "metadata", "-f", "json"),
    "ceph/fs-dump.json": ("fs", "dump", "-f", "json"),
}
_COPY = "/var/lib/ceph/meshctl/mon-store.tar.gz"
_TAR = 'umask 077; rm -f "$1"; tar -C /var/lib/ceph/mon -czf "$1" -- "$2"'
_COPYING = 300.0
_WATCHDOG = "mon-store"


async def cluster_data(host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield Ceph's authentication keys and capabilities, configuration database, config-key store and maps.

    The monitors must have a quorum.
    """
    del cluster
    ceph = "ceph", "--connect-timeout", host.patience(10)
    for piece in await asyncio.gather(*(output(host, name, [*ceph, *words]) for name, words in _SHARED.items())):
        yield piece


async def host_files(node: Node, host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield this host's ceph.conf, its keyrings, and the files that the cluster was created from."""
    del cluster
    patterns = (
        *("/etc/ceph/ceph.conf", "/etc/ceph/*.keyring", "/var/lib/ceph/bootstrap-osd/ceph.keyring"),
        *(f"/var/lib/ceph/mon/ceph-{node.name}/keyring", f"/var/lib/ceph/mgr/ceph-{node.name}/keyring"),
        *("/var/lib/ceph/meshctl/founding.*", "/var/lib/ceph/osd/ceph-*/keyring", "/var/lib/ceph/osd/ceph-*/fsid"),
    )
    async for piece in files(host, *patterns):
        yield piece


async def copy_store(cluster: Cluster) -> AsyncIterator[Piece]:
    """Stop one monitor cleanly, copy its store, and let the monitor rejoin the quorum.

    The monitor on the last voter in the topology is used. Raises RefusedError if stopping it would break the quorum. If
    meshctl is killed during the copy, a watchdog on the host restarts the monitor.
    """
    node = cluster.topology.voters[-1]
    host = cluster.host(node)
    if reasons := await maintenance.blockers(node, cluster):
        raise RefusedError(node.name, f"the monitor cannot be stopped to copy its store: {'; '.join(reasons)}")
    await watchdog.start(host, _WATCHDOG, ["systemctl", "restart", f"ceph-mon@{node.name}.service"])
    try:
        await maintenance.drain(node, host, cluster)
        argv = ["sh", "-c", _TAR, "sh", _COPY, f"ceph-{node.name}"]
        await host.run(argv, reason="copying the store of the stopped monitor", timeout=_COPYING)
    finally:
        await maintenance.restore(node, host, cluster)
        await watchdog.stop(host, _WATCHDOG)
    yield await large(host, f"ceph/mon-store-{node.name}.tar.gz", _COPY)
    await host.run(["rm", "-f", "--", _COPY], reason="the temporary copy of the monitor store has been archived")


BACKUP = Backup(shared=cluster_data, own=host_files, standstill=copy_store)
