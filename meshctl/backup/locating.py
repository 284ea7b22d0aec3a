"""Find the disk, export, file system or bucket of a backup that holds a file."""

import posixpath
from collections import Counter
from collections.abc import Sequence
from typing import Any

from meshctl.backup.archives import streams as archived
from meshctl.backup.envelope import DamagedError
from meshctl.backup.incus import catalog, layers
from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.dependencies import attached_volumes
from meshctl.backup.restore_marks import PREFIXES, S3
from meshctl.contract.backup import Saved
from meshctl.errors import UsageError


def names(newest: Saved) -> dict[str, str | Item]:
    """Return the items that can be extracted from a backup, by name.

    An instance or volume maps to its catalog entry. A CephFS file system or S3 bucket maps to its directory in the
    archive.
    """
    streams, images = archived.directories(newest), {(one.pool, one.name) for one in layers.images(newest).values()}
    items = (one for one in catalog.decode(newest.files.get(catalog.FILE, b"[]")) if one.images)
    saved = [one for one in items if one.export in streams or (one.pool, one.images[-1]) in images]
    uses = Counter(one.full_name for one in saved)
    found: dict[str, str | Item] = {_label(one, uses[one.full_name]): one for one in saved}
    return found | {name: one for one in streams if (name := one.replace("/", ":", 1)).startswith(PREFIXES)}


def locate(saved: Saved, name: str, path: str, incomplete: DamagedError | None) -> tuple[str | Item, str]:
    """Return one of the `names`, and the path or S3 key within it, which is empty for a whole disk.

    Raises UsageError if the backup has no such data, and DamagedError if the reason may be that it is incomplete.
    """
    known = names(saved)
    if (source := known.get(name.removeprefix("default/"))) is None:
        if incomplete:
            message = f"{incomplete.message}; it has no data for {name}, only for: {', '.join(known) or 'nothing'}"
            raise DamagedError(message, advice=incomplete.advice)
        listed = ", ".join(known) or "none, because the backup holds only the configuration"
        raise UsageError(f"the archive has no data for {name}", advice=f"Names in the archive: {listed}.")
    inside = posixpath.normpath(f"/{path.lstrip('/')}")
    if not path and (isinstance(source, str) or not is_disk(source, saved)):
        raise UsageError(f"{name} is not a disk", advice="Add the path of the file or object to extract.")
    if isinstance(source, str):
        return source, path if source.startswith(S3) else inside
    items = [one for one in known.values() if isinstance(one, Item)]
    return _follow_mount(source, inside, items) if path else (source, "")


def image_of(item: Item, saved: Saved) -> layers.Image:
    return next(one for one in layers.images(saved).values() if (one.pool, one.name) == (item.pool, item.images[-1]))


def _mounts(item: Item) -> dict[str, Any]:
    """Return the disk devices of an instance by their mount points, without the root disk and block devices."""
    disks = (one for one in (item.body.get("expanded_devices") or {}).values() if one.get("type") == "disk")
    mounts = {posixpath.normpath(f"/{one.get('path', '').lstrip('/')}"): one for one in disks}
    mounts.pop("/", None)
    return mounts


def mounted_below(saved: Saved, name: str, path: str) -> list[str]:
    """Return the mount points of an instance's other disks within a directory."""
    item, prefix = names(saved).get(name.removeprefix("default/")), f"/{path.strip('/')}/".replace("//", "/")
    return [one for one in _mounts(item) if one.startswith(prefix)] if path and isinstance(item, Item) else []


def _follow_mount(item: Item, path: str, saved: Sequence[Item]) -> tuple[Item, str]:
    """Return the instance or attached volume that holds a path, and the path within it.

    Raises UsageError if the path is on a disk whose data is not in the archive.
    """
    mounts = _mounts(item)
    mount = max((one for one in mounts if f"{path}/".startswith(f"{one}/")), key=len, default=None)
    if mount is None:
        return item, path
    name, _, directory = mounts[mount].get("source", "").partition("/")
    for volume in attached_volumes(item, saved):
        if (volume.pool, volume.name) == (mounts[mount].get("pool"), name):
            return volume, posixpath.normpath(posixpath.join("/", directory, posixpath.relpath(path, mount)))
    raise UsageError(
        f"{path} of the {item} is on {mounts[mount].get('source')}, which is not a volume with data in this archive",
        advice="For a volume on CephFS, extract from cephfs:NAME. Directories of a host are not backed up.",
    )


def _label(item: Item, uses: int) -> str:
    """Return the name of an instance or volume.

    If a volume's name is not unique, its storage pool and cluster member are appended.
    """
    place = f"@{item.pool}/{item.member}".rstrip("/")
    return item.full_name + (place if item.kind == "volume" and uses > 1 else "")


def is_disk(item: Item, saved: Saved) -> bool:
    """Return whether an instance or volume is archived as a disk image.

    An Incus export of a container or a filesystem volume contains individual files instead.
    """
    files = item.body["type"] == "container" or item.body.get("content_type") == "filesystem"
    return not (files and item.export in archived.directories(saved))


def export_name(item: Item) -> str:
    return "volume" if item.kind == "volume" else str(item.body["type"])
