"""Which objects of an archive the cluster lacks, and which of these can be made. Only looks."""

import asyncio
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from meshctl.contract.backup import Lost, Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, RefusedError, UsageError
from meshctl.host.base import Host

from . import catalog
from .catalog import Item
from .making import UNFINISHED, Disk, restore
from .volumes import INDEX, OSD_POOL, Image

Pools = Mapping[str, Mapping[str, str]]

_UUID = "volatile.uuid"


async def lost(cluster: Cluster, chain: Sequence[Saved], only: Sequence[str]) -> Lost:
    """Raises UsageError for a name that the archive lacks, RefusedError where Ceph has data that Incus doesn't know."""
    wanted, images = _chosen(chain[-1], only), [_images(one) for one in chain]
    there, pools = await _look(cluster)
    lacking = [one for one in wanted if one not in there or _unfinished(there[one], one)]
    if changed := [str(one) for one in wanted if one not in lacking and (only or _other_profile(one, there[one]))]:
        cluster.note(f"there already, and not overwritten: {', '.join(changed)}")
    newest = {(one.pool, one.name): one for one in images[-1].values()}
    disks: dict[Item, list[Disk]] = {}
    for item in lacking:
        if any((item.pool, name) not in newest for name in item.images):
            cluster.note(f"{item} is not restored: the archive lacks its data")
        elif item.kind == "network" and item.body["type"] != "ovn":
            cluster.note(f"{item} is not restored: state it in the topology, with what each host has of it")
        else:
            disks[_unique(item, there)] = [_disk(item, newest[item.pool, name], images, pools) for name in item.images]
    await _refuse_unknown(cluster.leader, [disk for item, own in disks.items() if item not in there for disk in own])
    return Lost([str(one) for one in disks], partial(restore, chain, disks, frozenset(there)))


async def _look(cluster: Cluster) -> tuple[dict[Item, Item], Pools]:
    try:
        items, pools = await asyncio.gather(catalog.look(cluster.leader), catalog.rbd_pools(cluster.leader))
    except CommandError as error:
        advice = f"A backup is restored into a cluster that works: `meshctl bootstrap {cluster.topology.source}`."
        raise HostError(error.host, error.message, advice=advice) from error
    return {one: one for one in items}, pools


def _chosen(saved: Saved, only: Sequence[str]) -> list[Item]:
    if catalog.FILE not in saved.files:
        advice = "It is from meshctl 0.1.0, or Incus had no quorum. docs/operations/backup.md has the way by hand."
        raise UsageError(f"the archive has no {catalog.FILE}", advice=advice)
    items, names = catalog.decode(saved.files[catalog.FILE]), {name.removeprefix("default/") for name in only}
    if unknown := sorted(names - {one.full_name for one in items}):
        known = ", ".join(one.full_name for one in items if one.images) or "none"
        raise UsageError(f"the archive has no {', '.join(unknown)}", advice=f"Its instances and volumes: {known}.")
    return [one for one in items if not names or one.full_name in names]


def _unfinished(there: Item, saved: Item) -> bool:
    """What an interrupted run has made and nobody has used since; or the empty profile of a new project."""
    if there.kind == "profile":
        empty = not (there.body["config"] or there.body["devices"] or there.body["used_by"])
        return empty and there.name == "default" and _other_profile(there, saved)
    used = there.body.get("used_by") or there.body.get("last_used_at", "") > "1971"
    return UNFINISHED in (there.body.get("config") or {}) and not used


def _unique(item: Item, there: Iterable[Item]) -> Item:
    """An instance that is still there under another name keeps its MAC addresses and its ports in OVN."""
    taken = {(one.body["config"] or {}).get(_UUID) for one in there if one.kind == "instance" and one != item}
    if item.kind != "instance" or item.body["config"].get(_UUID) not in taken:
        return item
    config = {key: value for key, value in item.body["config"].items() if not key.endswith((_UUID, ".hwaddr"))}
    return replace(item, body={**item.body, "config": config})


def _other_profile(one: Item, other: Item) -> bool:
    return one.kind == "profile" and any(one.body[key] != other.body[key] for key in ("config", "devices"))


def _images(saved: Saved) -> dict[str, Image]:
    found = (Image(**json.loads(content)) for name, content in saved.files.items() if name.endswith(f"/{INDEX}"))
    return {one.folder: one for one in found}


def _disk(item: Item, image: Image, images: Sequence[Mapping[str, Image]], pools: Pools) -> Disk:
    if image.pool not in pools:
        advice = "State it in the topology and run bootstrap, or choose others with --only."
        raise UsageError(f"{item} was on the pool {image.pool}, which the cluster lacks", advice=advice)
    for first in reversed(range(len(images))):
        if image.folder not in images[first]:
            break
        if not images[first][image.folder].base:
            return Disk(image, first, pools[image.pool])
    raise UsageError(f"an earlier archive lacks its share of {item}", advice="Choose others with --only.")


async def _refuse_unknown(host: Host, disks: Sequence[Disk]) -> None:
    for pool in sorted({one.pool[OSD_POOL] for one in disks}):
        listed = {f"{pool}/{name}" for name in (await host.query(["rbd", "ls", pool])).stdout.splitlines()}
        if taken := [one.final for one in disks if one.final in listed]:
            advice = "They may be newer than the backup: `incus admin recover` takes them in. Else `rbd rename` them."
            raise RefusedError(host.name, f"Ceph has images that Incus doesn't know: {', '.join(taken)}", advice=advice)
