"""Find the objects in an archive that the cluster lacks, and plan their restore without changing anything."""

import asyncio
import shlex
import uuid
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from meshctl.agent.instances.marks import CREATION
from meshctl.backup.archives import streams
from meshctl.backup.restore_marks import PREFIXES
from meshctl.contract.backup import Lost, Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, RefusedError, UsageError
from meshctl.host.base import Host

from . import catalog, layers, merging
from .catalog import Item
from .dependencies import attached_volumes, with_dependencies
from .drafts import ImageToRestore
from .layers import Image
from .ovn_ports import ADDRESSES
from .restoring import UNFINISHED, Work, restore
from .volumes import OSD_POOL

Pools = Mapping[str, Mapping[str, str]]

_UUID = "volatile.uuid"


DIFFERENCES = (
    "Routers of OVN networks may have other addresses on the uplink, because Incus assigns the first free one.",
    "Clients of Incus need `meshctl access` again, because the cluster has a new certificate and trust store.",
    "Images from image servers are missing, because Incus downloads them again when they are needed.",
    "Pools, bridges, uplinks and server settings that the topology lacks are missing, because they depend on hosts.",
    "Images that were copied from an Incus server are no longer updated from it, because they are imported as files.",
    "Snapshots on Ceph may show a smaller size, because blocks of zeros are not restored.",
    "Files on local pools have their times rounded to seconds, because Incus exports them that way.",
)


async def plan_restore(cluster: Cluster, chain: Sequence[Saved], only: Sequence[str]) -> Lost:
    """Return the plan for restoring the objects that are missing from the cluster.

    Raises UsageError if the archive lacks a requested name, and RefusedError if Ceph has images unknown to Incus.
    """
    archived, images = archived_items(chain[-1]), [layers.images(one) for one in chain]
    selected = selected_items(archived, only)
    existing, pools, drivers = await read_cluster(cluster)
    missing = {one for one in archived if one not in existing or is_unfinished(existing[one])}
    wanted = with_dependencies(selected, archived, missing)
    _refuse_recreated(cluster, wanted, existing)
    lacking = [one for one in wanted if one in missing]
    merged = _merged_items(cluster, [one for one in wanted if one not in lacking], existing, named=bool(only))
    _note_kept_volumes(cluster, lacking, archived, missing)
    exported, newest = streams.directories(chain[-1]), {(one.pool, one.name): one for one in images[-1].values()}
    imports = [without_duplicate_identity(one, existing) for one in lacking if one.export in exported]
    with_data = {one for one in lacking if one in imports or _has_data(one, newest, [*existing, *imports])}
    disks: dict[Item, list[ImageToRestore]] = {merged[one]: [] for one in wanted if one in merged}
    for item in (one for one in lacking if one not in imports):
        if item.kind == "network" and item.body["type"] != "ovn":
            cluster.note(f"{item} is not restored: add it to the topology, with its settings for each host")
        elif item in with_data:
            disks[without_duplicate_identity(item, existing)] = [
                _disk(item, newest[item.pool, name], images, pools) for name in item.images
            ]
        elif drivers.get(item.pool) == "cephfs":
            cluster.note(f"{item} is created empty; its files are restored together with the whole CephFS")
            disks[item] = []
        elif _is_attached(item, with_data):
            cluster.note(f"{item} is created empty, because an instance needs it: the archive lacks its data")
            disks[_without_id_map(item)] = []
        elif item.kind != "image alias":
            cluster.note(f"{item} is not restored: the archive lacks its data")
    await _refuse_unknown(cluster.leader, [disk for item, own in disks.items() if item not in existing for disk in own])
    descriptions = [f"settings of the {one}" if one in merged else str(one) for one in (*disks, *imports)]
    work = Work(disks, imports, frozenset(existing))
    with_data.update(excluded_items(chain[-1]))
    without_data = [str(one) for one in lacking if one not in with_data and _needs_own_data(one, drivers)]
    return Lost(descriptions, partial(restore, chain, work), DIFFERENCES, without_data)


def _note_kept_volumes(
    cluster: Cluster, lacking: Sequence[Item], archived: Sequence[Item], missing: Collection[Item]
) -> None:
    for instance in (one for one in lacking if one.kind == "instance"):
        for volume in (one for one in attached_volumes(instance, archived) if one not in missing):
            cluster.note(
                f"the {volume} of {instance.full_name} exists, so it is not restored and keeps its present data"
            )


def _without_id_map(volume: Item) -> Item:
    """Return a volume whose owner Incus has yet to shift. Otherwise a container could not open the empty volume."""
    config = {key: value for key, value in volume.body["config"].items() if not key.startswith("volatile.idmap.")}
    return replace(volume, body={**volume.body, "config": config})


def _needs_own_data(item: Item, drivers: Mapping[str, str]) -> bool:
    """Return whether an object has data of its own in a complete archive. A volume on CephFS has none."""
    return item.kind != "image alias" and drivers.get(item.pool) != "cephfs"


def _refuse_recreated(cluster: Cluster, wanted: Sequence[Item], existing: Mapping[Item, Item]) -> None:
    """Refuse to pass over archived data because a bootstrap has created a new instance or volume in its place."""

    def creation(item: Item) -> str:
        return str((item.body.get("config") or {}).get(CREATION, ""))

    if new := [one for one in wanted if one in existing and creation(existing[one]) not in {"", creation(one)}]:
        deletions = [f"incus delete -f {one.name} --project {one.project}" for one in new if one.kind == "instance"]
        volumes = (one for one in new if one.kind == "volume")
        deletions += [
            f"incus storage volume delete {one.pool} {shlex.quote(one.name)} --project {one.project}" for one in volumes
        ]
        raise RefusedError(
            cluster.leader.name,
            f"a bootstrap has created these again, without the archived data: {', '.join(map(str, new))}",
            advice=f"If they hold nothing that you need, run `{' && '.join(deletions)}` on a host, and restore again. "
            "Otherwise add --roll-back, which keeps them under other names, or select other objects with --only.",
        )


def can_restore(chain: Sequence[Saved], item: Item, pools: Pools) -> bool:
    """Return whether the archives have the data of an instance or volume. Raises UsageError if a base lacks a part."""
    return item.export in streams.directories(chain[-1]) or bool(saved_disks(chain, item, pools))


def saved_disks(chain: Sequence[Saved], item: Item, pools: Pools) -> list[ImageToRestore]:
    """Return the RBD images of an instance or volume, or none if the backup lacks one."""
    images = [layers.images(one) for one in chain]
    newest = {(one.pool, one.name): one for one in images[-1].values()}
    return [_disk(item, newest[item.pool, name], images, pools) for name in item.images if _has_data(item, newest, ())]


def _has_data(item: Item, newest: Mapping[tuple[str, str], Image], present: Sequence[Item]) -> bool:
    """Return whether an object that was not exported can be restored in full."""
    if item.kind == "image alias":
        return any((one.kind, one.project, one.name) == ("image", item.project, item.body["target"]) for one in present)
    return item.kind != "image" and all((item.pool, name) in newest for name in item.images)


def _merged_items(
    cluster: Cluster, existing: Sequence[Item], there: Mapping[Item, Item], *, named: bool
) -> dict[Item, Item]:
    """Return the existing objects that receive archived settings, and report the settings that are not restored."""
    started = [one for one in there.values() if merging.was_started(one)]
    merged = {
        one: new for one in existing if (new := merging.merge_settings(cluster.topology, one, there[one], started))
    }
    differing = {one: merging.differences(one, merged.get(one, there[one])) for one in existing}
    kept = [
        f"{one} (differs in {', '.join(keys)})" if keys else str(one)
        for one, keys in differing.items()
        if keys or (named and one not in merged)
    ]
    if kept:
        can_roll_back = named and any(one.kind == "instance" for one in existing)
        hint = ". To roll an instance back, add --roll-back" if can_roll_back else ""
        cluster.note(f"already present and not overwritten: {', '.join(kept)}{hint}")
    return merged


def _is_attached(volume: Item, restored: Iterable[Item]) -> bool:
    """Return whether a restored instance uses the volume, and an empty volume can take its place."""
    instances = (one for one in restored if one.kind == "instance" and volume.project in {one.project, "default"})
    devices = (device for one in instances for device in one.body["expanded_devices"].values())
    used = any(
        (device.get("pool"), device.get("source", "").split("/")[0]) == (volume.pool, volume.name) for device in devices
    )
    return used and volume.kind == "volume" and volume.body["content_type"] != "iso"


async def read_cluster(cluster: Cluster) -> tuple[dict[Item, Item], Pools, dict[str, str]]:
    """Return the cluster's objects, the settings of its pools on Ceph, and the drivers of all its pools."""
    try:
        items, pools = await asyncio.gather(catalog.list_objects(cluster.leader), catalog.rbd_pools(cluster.leader))
    except CommandError as error:
        skip = " --skip-instances" if cluster.topology.incus.instances else ""
        advice = f"A restore needs a working cluster. First run `meshctl bootstrap {cluster.topology.source}{skip}`."
        raise HostError(error.host, error.message, advice=advice) from error
    return {one: one for one in items}, pools, await catalog.drivers(cluster.leader)


def archived_items(saved: Saved) -> list[Item]:
    """Return the objects in an archive. Raises UsageError if it has no list of them."""
    if catalog.FILE not in saved.files:
        advice = (
            "It was written by meshctl 0.1.0 or without an Incus quorum, so use another backup. "
            "`meshctl extract` still reads its CephFS files and S3 objects."
        )
        raise UsageError(f"the archive has no {catalog.FILE}", advice=advice)
    return catalog.decode(saved.files[catalog.FILE])


def excluded_items(saved: Saved) -> list[Item]:
    return catalog.decode(saved.files.get(catalog.EXCLUDED, b"[]"))


def selected_items(items: Sequence[Item], only: Sequence[str]) -> list[Item]:
    """Return the objects that `only` names, or all objects. Raises UsageError for an unknown name."""
    names = {name.removeprefix("default/") for name in only if not name.startswith(PREFIXES)}
    if unknown := sorted(names - {one.full_name for one in items}):
        known = ", ".join(one.full_name for one in items if one.images) or "none"
        raise UsageError(
            f"the archive has no {', '.join(unknown)}", advice=f"The archive has these instances and volumes: {known}."
        )
    return [one for one in items if not only or one.full_name in names]


def is_unfinished(there: Item) -> bool:
    """Return whether an interrupted restore created the object, and the object has not been used since."""
    used = there.body.get("used_by") or merging.was_started(there)
    return UNFINISHED in (there.body.get("config") or {}) and not used


def without_duplicate_identity(item: Item, there: Iterable[Item]) -> Item:
    """Return the archived instance without any UUID or address that an existing instance already uses.

    Such a conflict occurs, for example, if the original instance still exists under a new name. The restored one then
    gets a new UUID, because Incus 7 cannot start an instance in an OVN network without one.
    """
    if item.kind != "instance":
        return item
    others = [one.body["config"] or {} for one in there if one.kind == "instance" and one != item]
    config = item.body["config"]
    taken = {value for one in others for key, value in one.items() if key.endswith(ADDRESSES)}
    kept = {key: value for key, value in config.items() if not (key.endswith(ADDRESSES) and value in taken)}
    if config.get(_UUID) in {one.get(_UUID) for one in others}:
        kept = {key: value for key, value in kept.items() if not key.endswith(".hwaddr")}
        kept |= dict.fromkeys((_UUID, f"{_UUID}.generation"), str(uuid.uuid4()))
    return replace(item, body={**item.body, "config": kept})


def _disk(item: Item, image: Image, images: Sequence[Mapping[str, Image]], pools: Pools) -> ImageToRestore:
    if image.pool not in pools:
        advice = "Add the pool to the topology and run bootstrap, or select other objects with --only."
        raise UsageError(f"{item} was on the pool {image.pool}, which the cluster lacks", advice=advice)
    if (first := layers.newest_full_backup(images, image)) is None:
        raise UsageError(f"an earlier archive lacks its part of {item}", advice="Select other objects with --only.")
    return ImageToRestore(image, first, pools[image.pool])


async def _refuse_unknown(host: Host, disks: Sequence[ImageToRestore]) -> None:
    for pool in sorted({one.pool[OSD_POOL] for one in disks}):
        listed = {f"{pool}/{name}" for name in (await host.query(["rbd", "ls", pool])).stdout.splitlines()}
        if taken := [one.final for one in disks if one.final in listed]:
            advice = (
                "These images may be newer than the backup. Import them with `incus admin recover`, "
                "or rename them with `rbd rename`."
            )
            raise RefusedError(host.name, f"Ceph has images unknown to Incus: {', '.join(taken)}", advice=advice)
