"""Write saved disks to temporary RBD images, from archives or from a repository."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from meshctl.backup.repository.progress import Progress
from meshctl.backup.repository.stored import Stored
from meshctl.backup.repository.workers import TaskError, Worker
from meshctl.contract.backup import Saved
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.together import together

from .catalog import Item
from .layers import LAYER, SECONDS, Image
from .volumes import OSD_POOL

REMOVE = 'if rbd info "$1" >/dev/null 2>&1; then { rbd snap purge "$1" && rbd rm --no-progress "$1"; } || exit; fi; '
REMOVING = 3600.0
_IMPORT = 'gunzip | rbd import-diff --no-progress - "$1"'
_AT_ONCE = 2


@dataclass(frozen=True, slots=True)
class ImageToRestore:
    """An RBD image to restore."""

    image: Image
    first: int
    """The index of the archive in the backup chain that has a full copy of the image."""
    pool: Mapping[str, str]
    """The settings of the Incus storage pool."""

    @property
    def final(self) -> str:
        """The RBD path at which Incus expects the image."""
        return f"{self.pool[OSD_POOL]}/{self.image.name}"

    @property
    def draft(self) -> str:
        """The temporary RBD path of the image while it is being restored."""
        return f"{self.pool[OSD_POOL]}/meshctl-restoring_{self.image.name}"


async def write_drafts(
    cluster: Cluster, chain: Sequence[Saved], disks: Mapping[Item, Sequence[ImageToRestore]]
) -> dict[Item, str]:
    """Write the images, and return the error for each instance or volume whose data cannot be read."""
    if isinstance(chain[-1], Stored):
        return await _download(cluster, chain[-1], disks) if any(disks.values()) else {}
    await _import_diffs(cluster.leader, chain, [disk for own in disks.values() for disk in own])
    return {}


async def _create(host: Host, disk: ImageToRestore) -> None:
    options = [f"--image-feature={one.strip()}" for one in disk.pool.get("ceph.rbd.features", "layering").split(",")]
    options += [f"--data-pool={pool}"] if (pool := disk.pool.get("ceph.osd.data_pool_name")) else []
    argv = ["sh", "-c", f'{REMOVE}rbd create "$@"', "sh", disk.draft, "--size=0", *options]
    await host.run(argv, reason="the saved data needs a temporary image", timeout=REMOVING)


async def _import_diffs(host: Host, chain: Sequence[Saved], disks: Sequence[ImageToRestore]) -> None:
    for disk in disks:
        await _create(host, disk)
    for number, saved in enumerate(chain):
        if drafts := {one.image.folder: one.draft for one in disks if one.first <= number}:
            async for name, content in saved.parts():
                if draft := drafts.get(name.rpartition("/")[0]):
                    argv = ["bash", "-o", "pipefail", "-c", _IMPORT, "bash", draft]
                    await host.run(argv, stdin=content, reason=name, timeout=SECONDS)


async def _download(cluster: Cluster, saved: Stored, disks: Mapping[Item, Sequence[ImageToRestore]]) -> dict[Item, str]:
    """Continue each image that an interrupted restore of the same backup has begun."""
    progress, slots, errors = Progress(cluster.progress), asyncio.Semaphore(_AT_ONCE), {}

    async def write(worker: Worker, item: Item, disk: ImageToRestore) -> None:
        names = [*(f"{LAYER}{layer}" for layer in disk.image.snapshots), ""]
        pool, name = disk.draft.split("/")
        image, layers = {"pool": pool, "name": name}, list(zip(saved.snapshots[disk.image.folder], names, strict=True))
        try:
            async with slots:
                if not await worker.call("restore_position", disk=image, layers=layers):
                    await _create(cluster.leader, disk)
                await worker.call("restore_disk", progress.listener(disk.draft), disk=image, layers=layers)
        except TaskError as error:
            errors[item] = f"its data cannot be restored: {error.message}. {error.advice}".strip()
        progress.finish(disk.draft)

    progress.totals.update({disk.draft: saved.sizes[disk.image.folder] for own in disks.values() for disk in own})
    async with saved.reader(cluster, cluster.leader) as worker:
        await together(*(write(worker, item, disk) for item, own in disks.items() for disk in own))
    return errors
