"""Verify a backup before the twin is built, select its instances, and check that they fit on this machine."""

import re
import shutil
import zlib
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from meshctl.agent.instances.capacity import GIB, MIB, limit_in_bytes
from meshctl.agent.instances.inventory import VM_MEMORY
from meshctl.agent.sizes import format_size
from meshctl.backup.archives import streams
from meshctl.backup.archives.archive import Contents
from meshctl.backup.archives.offsite import Location
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.incus import catalog, layers
from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.restore_plan import excluded_items
from meshctl.backup.operations.reaching import open_repository
from meshctl.backup.operations.restore import bases, open_archive
from meshctl.backup.repository.choosing import Choice
from meshctl.contract.backup import Saved
from meshctl.errors import MeshctlError, UsageError
from meshctl.lab.names import LABS
from meshctl.operations.operator import Operator
from meshctl.topology import Topology

from .repository_copy import RepositoryCopy

_DATA_KINDS = frozenset({"instance", "volume", "image", "image alias", "bucket", "bucket key"})
_CONTAINER_MEMORY = 256 * MIB
_HOST_MEMORY, _OSD_MEMORY, _HOST_DISK = GIB, 512 * MIB, 3 * GIB
_GZIP = 31
"""The `wbits` value with which zlib reads the gzip format."""


class DoesNotFitError(MeshctlError):
    """This machine has too little memory or disk space for the twin."""

    exit_code = 6


@dataclass(frozen=True, slots=True)
class Resources:
    """An amount of memory and of disk space, in bytes."""

    memory: int = 0
    disk: int = 0


@dataclass(frozen=True)
class BackupSource:
    """The archive to restore, its key, and the names of the instances that the operator selected."""

    archive: Location | RepositoryCopy
    envelope: Envelope
    only: Sequence[str] = ()


@dataclass(frozen=True)
class Selection:
    """The part of a verified archive that the twin receives."""

    instances: Sequence[str]
    arguments: Sequence[str]
    """The arguments for `restore-backup`."""
    needs: Resources
    differences: Sequence[str]


def free_resources() -> Resources:
    """Return the memory and disk space that this machine has available for a lab."""
    kibibytes = re.findall(r"MemAvailable: *(\d+)", Path("/proc/meminfo").read_text())[0]
    directory = next(path for path in (LABS, *LABS.parents) if path.exists())
    return Resources(int(kibibytes) * 1024, shutil.disk_usage(directory).free)


def check_fit(topology: Topology, instances: Resources, free: Resources) -> None:
    """Raise DoesNotFitError unless the twin's hosts and the given instances fit on this machine."""
    # Incus unpacks an export from a temporary copy, so even a single replica needs the space twice.
    copies = max(2, topology.replicas, *(pool.replicas or 0 for pool in topology.ceph.pools.values()))
    memory = len(topology.nodes) * _HOST_MEMORY + topology.osd_count * _OSD_MEMORY + instances.memory
    disk = len(topology.nodes) * _HOST_DISK + copies * instances.disk
    advice = (
        "Select fewer instances with --only, or use a larger machine." if instances.disk else "Use a larger machine."
    )
    for what, needed, available in (("memory", memory, free.memory), (f"space in {LABS}", disk, free.disk)):
        if needed > available:
            message = (
                f"the twin needs at least {format_size(needed)} of {what}, "
                f"but only {format_size(available)} are available"
            )
            raise DoesNotFitError(message, advice=advice)


async def select_contents(
    source: BackupSource, cluster: str, free: Resources, say: Callable[[str], object] = bool
) -> Selection:
    """Verify the backup that a restore would use. Raises DamagedError if it cannot restore the selected instances."""
    if isinstance(source.archive, RepositoryCopy):
        return await _select_from_repository(source, source.archive, cluster, free, say)
    contents, saved = open_archive(source.archive, source.envelope)
    _check_cluster(source, contents, cluster)
    chain = [*bases(source.archive, contents, source.envelope), saved]
    return await _select(source, contents, saved, free, partial(_unpacked_size, chain, limit=free.disk))


def _check_cluster(source: BackupSource, contents: Contents, cluster: str) -> None:
    if contents.cluster != cluster:
        raise UsageError(f"{source.archive} is a backup of {contents.cluster}, not of {cluster}")


async def _select_from_repository(
    source: BackupSource, copy: RepositoryCopy, cluster: str, free: Resources, say: Callable[[str], object]
) -> Selection:
    async def download(directories: Collection[str]) -> int:
        snapshots = [one for directory in directories or saved.snapshots for one in saved.snapshots[directory]]
        size = int(await worker.call("measure_snapshots", snapshots=[saved.record, *snapshots]))
        if 2 * size < free.disk:  # Otherwise `check_fit` refuses.
            await copy.download(worker, saved, snapshots)
        return size

    identity = source.envelope.seal.identity
    async with open_repository(Operator(age_identity=identity), None, copy.access) as (worker, inventory):
        saved = await Choice(inventory, source.only, copy.at, say).open_for_restoring(worker, identity)
        _check_cluster(source, saved.contents, cluster)
        return await _select(source, saved.contents, saved, free, download)


async def _select(
    source: BackupSource,
    contents: Contents,
    saved: Saved,
    free: Resources,
    read: Callable[[Collection[str]], Awaitable[int]],
) -> Selection:
    """Select the instances. `read` returns the size of these directories, or of all if it gets none."""
    if (contents.missing and not source.only) or catalog.FILE not in saved.files:
        missing = "; ".join(contents.missing) or catalog.FILE
        raise DamagedError(f"{source.archive} is incomplete; it lacks {missing}", advice="Create a new backup.")
    excluded = excluded_items(saved)
    items = [one for one in catalog.decode(saved.files[catalog.FILE]) if one not in excluded]
    chosen = _with_dependencies(items, source.only) if source.only else items
    instances = [item for item in chosen if item.kind == "instance"]
    if lacking := [str(item) for item in (*instances, *_volumes(items, instances)) if _lacks_data(item, saved)]:
        advice = "Create the backup without --no-volumes, or select other instances with --only."
        raise DamagedError(f"{source.archive} lacks the data of: {', '.join(lacking)}", advice=advice)
    names = list(dict.fromkeys(item.full_name for item in chosen)) if source.only else []
    directories = {one for item in items if item.full_name in names for one in _directories(item, saved)}
    size = await read(directories)
    differences = [f"not in the backup: {line}" for line in (*contents.missing, *contents.left_out)]
    differences += [f"only these instances are restored: {', '.join(source.only)}"] if source.only else []
    return Selection(
        [item.full_name for item in instances],
        [
            f"--age-identity={source.envelope.seal.identity}",
            *(f"--only={name}" for name in names),
            "--",
            f"restic:{source.archive.directory}" if isinstance(source.archive, RepositoryCopy) else str(source.archive),
        ],
        Resources(sum(_memory(item, free.memory) for item in instances), size),
        differences,
    )


def _with_dependencies(items: Sequence[Item], only: Sequence[str]) -> list[Item]:
    """Return the named instances, their volumes, and all projects, networks and profiles."""
    known = {item.full_name: item for item in items if item.kind == "instance"}
    names = dict.fromkeys(name.removeprefix("default/") for name in only)
    if unknown := [name for name in names if name not in known]:
        advice = f"The archive has these instances: {', '.join(known) or 'none'}."
        raise UsageError(f"the archive has no instance {', '.join(unknown)}", advice=advice)
    instances = [known[name] for name in names]
    return [*(item for item in items if item.kind not in _DATA_KINDS), *_volumes(items, instances), *instances]


def _volumes(items: Sequence[Item], instances: Sequence[Item]) -> list[Item]:
    attached = {
        (project, device.get("pool"), device.get("source", "").split("/")[0])
        for instance in instances
        for device in (instance.body.get("expanded_devices") or {}).values()
        for project in (instance.project, "default")
    }
    return [item for item in items if item.kind == "volume" and (item.project, item.pool, item.name) in attached]


def _lacks_data(item: Item, saved: Saved) -> bool:
    """Return whether the archive has no data for the item. Volumes on CephFS are saved with their file system."""
    may_be_on_cephfs = item.kind == "volume" and not item.member and streams.directories(saved, "cephfs/")
    return not may_be_on_cephfs and not _directories(item, saved)


def _directories(item: Item, saved: Saved) -> list[str]:
    """Return the directories of the archive that hold the data of an instance or volume."""
    images = layers.images(saved).items()
    on_ceph = [directory for directory, image in images if image.pool == item.pool and image.name in item.images]
    return on_ceph or [directory for directory in streams.directories(saved) if directory == item.export]


def _memory(instance: Item, total: int) -> int:
    limit = limit_in_bytes((instance.body.get("expanded_config") or {}).get("limits.memory", ""), total)
    return limit or (_CONTAINER_MEMORY if instance.body["type"] == "container" else VM_MEMORY)


async def _unpacked_size(chain: Sequence[Saved], directories: Collection[str], limit: int) -> int:
    """Return the uncompressed size of the given directories, or of all if none is given. Stop counting at `limit`.

    Every archive repeats all exports and images, so only those of the last archive count.
    """
    total, counter = 0, _GzipCounter()
    for saved in chain:
        async for name, content in saved.parts():
            superseded = saved is not chain[-1] and name.startswith(("exports/", "images/"))
            directory = name.rpartition("/")[0]
            if total <= limit and not superseded and (not directories or directory in directories):
                total += sum(counter.sizes(directory, content))
    return total


class _GzipCounter:
    """A counter for the uncompressed size of gzip streams that are split into parts."""

    def __init__(self) -> None:
        self._unfinished: dict[str, zlib._Decompress] = {}

    def sizes(self, stream: str, data: bytes) -> Iterator[int]:
        """Yield the size of each block that the next part of a stream expands to."""
        while data:
            reader = self._unfinished.setdefault(stream, zlib.decompressobj(_GZIP))
            try:
                yield len(reader.decompress(data, 16 * MIB))
            except zlib.error as error:
                raise DamagedError(f"{stream} is damaged in the archive: {error}") from error
            data = self._unfinished.pop(stream).unused_data if reader.eof else reader.unconsumed_tail
