"""Create, list and remove the RBD snapshots from which backups read. Images are opened by id, as names can change."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from typing import Any

from . import changes
from .restic import STALL, Restic

INCUS = "snapshot_"
_AT_ONCE = 16

Disk = Mapping[str, Any]
"""The `pool` in Ceph and the `name` or `id` of an image, with the values that a task needs."""


class DeletedError(Exception):
    """An image or its snapshot no longer exists."""


@cache
def ceph() -> Any:
    limits = {"rados_osd_op_timeout": str(STALL), "rados_mon_op_timeout": str(STALL), "rbd_cache": "false"}
    client = import_module("rados").Rados(conffile="/etc/ceph/ceph.conf", conf=limits)
    client.connect()
    return client


@contextmanager
def opened(disk: Disk, snapshot: int = 0, *, writable: bool = False) -> Iterator[Any]:
    """Yield an image. Unless it is writable, it has no watcher, which would keep Incus from deleting it."""
    rbd, which = import_module("rbd"), {"image_id": disk["id"]} if "id" in disk else {"name": disk["name"]}
    try:
        with ceph().open_ioctx(disk["pool"]) as pool, rbd.Image(pool, read_only=not writable, **which) as image:
            if snapshot:
                image.set_snap_by_id(snapshot)
            yield image
    except rbd.ImageNotFound as error:
        raise DeletedError(disk["name"]) from error


def snapshot_names(disk: Disk) -> dict[int, str]:
    """Return the snapshots that exist now, oldest first. One that is being removed is in another namespace."""
    with opened(disk) as image:
        return dict(sorted((one["id"], one["name"]) for one in image.list_snaps() if not one["namespace"]))


def _for_each(disks: Sequence[Disk], work: Callable[[Disk], dict[str, Any]]) -> list[dict[str, Any]]:
    def attempt(disk: Disk) -> dict[str, Any]:
        try:
            return work(disk)
        except DeletedError:
            return {"error": "Ceph has no such image"}
        except import_module("rbd").Error as error:
            return {"error": str(error)}

    ceph()
    with ThreadPoolExecutor(_AT_ONCE) as threads:
        return list(threads.map(attempt, disks))


def take_snapshots(_restic: Restic, disks: Sequence[Disk], name: str) -> list[dict[str, Any]]:
    """Create a snapshot of each image. `source` identifies the image among those of all clusters."""

    def take(disk: Disk) -> dict[str, Any]:
        with opened(disk, writable=True) as image:
            image.create_snap(name)
            new = next(one for one in image.list_snaps() if one["name"] == name)
            source = f"{ceph().get_fsid()}.{ceph().pool_lookup(disk['pool'])}.{image.id()}"
            return {"id": image.id(), "source": source, "snapshot": new["id"], "size": new["size"]}

    return _for_each(disks, take)


def remove_snapshots(_restic: Restic, disks: Sequence[Disk], prefix: str) -> list[dict[str, Any]]:
    """Remove the snapshots of this destination, apart from those that each disk has in `keep`."""
    return _for_each(disks, lambda disk: _remove(disk, prefix, disk["keep"]))


def _remove(disk: Disk, prefix: str, keep: Sequence[int]) -> dict[str, Any]:
    for number, name in snapshot_names(disk).items():
        if name.startswith(prefix) and number not in keep:
            with opened(disk, writable=True) as image:
                image.remove_snap(name)
    return {}


def survey_disks(_restic: Restic, disks: Sequence[Disk], prefix: str) -> list[dict[str, Any]]:
    """Remove the snapshots that interrupted backups have left, and estimate how much has to be read."""

    def survey(disk: Disk) -> dict[str, Any]:
        names = snapshot_names(disk)
        base = max((one for one in names if str(one) in disk["stored"] and names[one].startswith(prefix)), default=0)
        _remove(disk, prefix, (base, disk["snapshot"]))
        with opened(disk, disk["snapshot"]) as image:
            return {"estimate": changes.estimate_bytes(image, names.get(base))}

    return _for_each(disks, survey)


TASKS = (take_snapshots, remove_snapshots, survey_disks)
