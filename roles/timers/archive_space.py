"""Tell the owner how much space the scheduled archives need, until the destination has one with the guests' data."""

import math

from meshctl.agent.sizes import format_size
from meshctl.backup import cephfs, s3
from meshctl.backup.archives.series import LONGEST
from meshctl.backup.incus.left_out import not_included
from meshctl.contract.cluster import Cluster
from meshctl.errors import MeshctlError
from meshctl.host.base import Host
from meshctl.services.ceph import CONF
from meshctl.topology.timers import BackupTimer

from .remote import rclone_command


async def note_needed_space(cluster: Cluster) -> None:
    """Add the note. A new cluster has no data to measure, and a failed measurement must not stop a bootstrap."""
    timer = cluster.topology.backup
    if timer is None or timer.is_repository or not timer.volumes or not await cluster.leader.read(CONF):
        return
    try:
        full = 0 if await _has_full_archive(cluster.leader, timer) else await _full_size(cluster, timer)
    except MeshctlError as error:
        cluster.note(f"the space that the archives in {timer.to} need could not be determined: {error}")
        return
    if full:
        count = most_full_archives(timer.keep.last)
        cluster.note(
            f"the next archive in {timer.to} holds the guests' data, which is {format_size(full)} before compression. "
            f"`keep: {timer.keep.last}` needs room for {count} such archives ({format_size(count * full)}), "
            "and for the daily changes. For the configuration alone, set `volumes: false`"
        )


def most_full_archives(keep: int) -> int:
    """Return the most full archives that exist at once, which is when a new one is written and none is deleted yet.

    >>> [most_full_archives(keep) for keep in (1, 7, 8, 14)]
    [2, 2, 3, 3]
    """
    return math.ceil(keep / LONGEST) + 1


async def _has_full_archive(host: Host, timer: BackupTimer) -> bool:
    """Return False also if the destination cannot be listed, which the backup itself reports."""
    if timer.remote:
        argv = [*rclone_command(host, timer), "lsf", "-R", "--max-depth=2", timer.to.removeprefix("rclone:")]
    else:
        argv = ["find", f"{timer.to}/", "-maxdepth", "2", "-name", "*.tar.age"]
    return any(name.endswith(".full.tar.age") for name in (await host.query(argv, ok=None)).stdout.splitlines())


async def _full_size(cluster: Cluster, timer: BackupTimer) -> int:
    """Measure what a backup of the configuration alone would leave out."""
    data = [*await not_included(cluster, ()), *await cephfs.left_out(cluster, ()), *await s3.left_out(cluster, ())]
    return sum(one.size for one in data if one.kind not in timer.without)
