"""Back up and restore the files in CephFS, using ceph-fuse on a host."""

import json
from collections.abc import AsyncIterator, Collection, Sequence
from functools import partial
from pathlib import Path

from meshctl.agent.sizes import format_size
from meshctl.backup import restore_marks
from meshctl.backup.archives import streams
from meshctl.backup.repository.inventory import Snapshot, tags
from meshctl.backup.repository.stored import Stored
from meshctl.backup.repository.upload import Part, Upload
from meshctl.backup.restore_marks import CEPHFS
from meshctl.contract.backup import Lost, Omission, Piece, Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.services.apt.distributions import FUSE
from meshctl.services.apt.software import installed
from meshctl.services.ceph.usage import stored
from meshctl.services.together import together
from meshctl.topology.cephpools import filesystem_pools

DIFFERENCES = (
    "CephFS snapshots, quotas and directory layouts are not restored, because only the files are saved.",
    "Ceph has a new identity and new keys, so clients outside of Incus need a new ceph.conf and keyring.",
)
_SCRIPT = Path(__file__).with_name("files.sh").read_text()
_MOUNT = 330.0
"""The mount timeout in seconds, slightly longer than ceph-fuse's own `client_mount_timeout`."""
_FOLLOWS_RENAMES = "follows-renames"
"""The tag that the snapshots of meshctl 0.4.0 lack. Those may have old content below a renamed directory."""


def _command(*words: str) -> list[str]:
    return [
        "unshare",
        "--mount",
        "--propagation=slave",  # The namespace must not keep the disk of a stopped instance mounted.
        "--pid",
        "--fork",
        "--mount-proc",
        "--kill-child",
        "bash",
        "-c",
        _SCRIPT,
        "bash",
        *words,
    ]


async def save(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece]:
    """Back up each file system, from a snapshot if snapshots are allowed.

    If one file system fails, the remaining file systems are still saved.
    """
    filesystems, host = cluster.topology.ceph.filesystems, next(iter(cluster.hosts.values()))
    if filesystems and not await installed(host, FUSE):
        raise HostError(host.name, f"saving a CephFS needs {FUSE}", advice="Run bootstrap to install the package.")
    failures = []
    for name, section in filesystems.items():
        argv = _command("save", name, json.dumps(section.snapshots))
        try:
            async for one in streams.changes(host, f"{CEPHFS}/{name}", argv, stamp, base):
                yield one
        except CommandError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


def trusted_parent(last: Snapshot | None) -> str:
    """Return the id of the last snapshot of a file system if a backup may skip files that it has, or else ""."""
    return last.id if last and _FOLLOWS_RENAMES in last.tags else ""


async def save_to_repository(upload: Upload, cluster: Cluster) -> None:
    """Back up each selected file system, from a snapshot if snapshots are allowed."""
    filesystems = cluster.topology.ceph.filesystems

    async def save_one(name: str) -> None:
        directory = f"{CEPHFS}/{name}"
        saved = await upload.transfer(
            cluster,
            f"the CephFS {name}",
            "save_filesystem",
            tags=[*upload.tags, *tags(source=directory), _FOLLOWS_RENAMES],
            name=name,
            snapshot=f"meshctl-backup-{upload.key}" if filesystems[name].snapshots else "",
            parent=trusted_parent(upload.parents.get(directory)),
            share=upload.share,
        )
        upload.parts[directory] = Part(directory, [saved["id"]])

    await together(*map(save_one, upload.select(CEPHFS, filesystems)))


async def left_out(cluster: Cluster, included: Collection[str]) -> list[Omission]:
    """List the file systems that the backup does not include, with their sizes."""
    names = () if CEPHFS in included else cluster.topology.ceph.filesystems
    used = await stored(next(iter(cluster.hosts.values()))) if names else {}
    sizes = {name: used.get(filesystem_pools(cluster.topology, name)[1].name, 0) for name in names}
    return [
        Omission(f"the files in the CephFS {name} ({format_size(count)})", CEPHFS, size=count)
        for name, count in sizes.items()
    ]


async def lost(cluster: Cluster, chain: Sequence[Saved], only: Sequence[str]) -> Lost:
    """Find the file systems that need to be restored from the backup.

    A file system needs to be restored if it is empty in the cluster, or if an earlier restore was interrupted.
    """
    host, lacking = cluster.leader, []
    saved = [one.partition("/")[2] for one in streams.directories(chain[-1], f"{CEPHFS}/")]
    for name in restore_marks.chosen(CEPHFS, saved, only):
        streams.first(chain, f"{CEPHFS}/{name}")
        if name not in cluster.topology.ceph.filesystems:
            cluster.note(f"the CephFS {name} is not restored: add it to `ceph.filesystems`, and run bootstrap")
        elif await _is_empty(host, name) or name in await restore_marks.unfinished(host, CEPHFS):
            lacking.append(name)
        else:
            cluster.note(
                f"the CephFS {name} is not empty, so it is not overwritten; "
                "use `meshctl extract` to get individual files"
            )
    return Lost([f"files of the CephFS {name}" for name in lacking], partial(_restore, chain, lacking), DIFFERENCES)


async def _is_empty(host: Host, name: str) -> bool:
    if not await installed(host, FUSE):
        raise RefusedError(
            host.name, f"restoring a CephFS needs {FUSE}", advice="Run bootstrap to install the package."
        )
    return not (await host.query(_command("first", name), timeout=_MOUNT)).stdout


async def _restore(chain: Sequence[Saved], names: Sequence[str], cluster: Cluster) -> None:
    async def load(name: str, stream: streams.Stream) -> None:
        await cluster.leader.send(
            _command("load", name), stream.with_removed(), reason=f"restoring the files of {name}"
        )

    async def download(saved: Stored, name: str) -> None:
        async with (
            saved.reader(cluster, cluster.leader) as worker,
            restore_marks.marked(cluster.leader, CEPHFS, [name]),
        ):
            await worker.call("restore_filesystem", name=name, snapshot=saved.snapshots[f"{CEPHFS}/{name}"][0])

    if isinstance(chain[-1], Stored):
        await restore_marks.restore_each(CEPHFS, names, partial(download, chain[-1]))
        return
    async with restore_marks.marked(cluster.leader, CEPHFS, names):
        await streams.replay(chain, {f"{CEPHFS}/{name}": partial(load, name) for name in names})
