"""Restore Incus objects from a backup.

The saved data is first written to temporary RBD images. Incus then creates each instance or volume with an empty
image. Finally, meshctl replaces each empty image with the matching temporary image.
"""

import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from meshctl.agent import database
from meshctl.backup.archives import streams
from meshctl.backup.repository.stored import Stored
from meshctl.contract.backup import Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, HostsError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import execute_secretly
from meshctl.services.incus.virtualization import STATEFUL
from meshctl.topology.instances import entries

from . import snapshots, stateful
from .catalog import Item
from .dependencies import attached_volumes
from .drafts import REMOVE, REMOVING, ImageToRestore, write_drafts
from .exports import importer
from .layers import SECONDS
from .ovn_ports import ADDRESSES, free_addresses

UNFINISHED = "user.meshctl.restoring"
"""The key that marks an instance or volume whose data has not been restored yet."""

ADDRESS_KEYS = (f"volatile.%{ADDRESSES}", "volatile.%.hwaddr")
"""The SQL patterns of the keys with the IP and MAC addresses of an instance."""

_IDENTITY = (
    "volatile.uuid",
    "volatile.uuid.generation",
    "volatile.cloud-init.instance-id",
    "volatile.last_state.idmap",
)
"""The keys that make up an instance's identity. The API rejects all of them in a restricted project."""
_READ_ONLY_FIELDS = (
    *("used_by", "location", "locations", "status", "status_code", "expanded_config", "expanded_devices"),
    *("stateful", "snapshots"),
)
# Incus leaves a new block volume mapped where /sys doesn't list it, as in a lab.
_REPLACE = f'rbd unmap "$1" 2>/dev/null; {REMOVE}rbd rename "$2" "$1"'


@dataclass(frozen=True, slots=True)
class Work:
    """The objects and data that a restore must create."""

    disks: Mapping[Item, Sequence[ImageToRestore]]
    """The objects to create or complete through the API, with their images on Ceph."""
    imports: Sequence[Item]
    """The objects that Incus creates from an export."""
    there: Collection[Item]


async def restore(chain: Sequence[Saved], work: Work, cluster: Cluster) -> None:
    """Restore the objects, and raise HostsError for any that Incus still rejects at the end.

    A rejected object is retried after the others, because it may refer to them.
    """
    host, unread = cluster.leader, await write_drafts(cluster, chain, work.disks)
    for one in (one for one in work.disks if one.kind == "instance" and attached_volumes(one, list(unread))):
        unread.setdefault(one, "one of its volumes cannot be restored")
    disks = {one: own for one, own in work.disks.items() if one not in unread}
    later = [one for one in disks if one.kind in {"instance", "image alias"}]
    left = await _create_objects(cluster, work, [one for one in disks if one not in later])
    refused = await _import_all(cluster, chain, work.imports)
    left = await _create_objects(cluster, work, [*left, *later]) | refused | unread
    if restored := [one for one in (*disks, *work.imports) if one.kind == "instance" and one not in left]:
        await free_addresses(cluster, restored)
        _note_stopped(cluster, restored)
    for disk in (disk for one in left for disk in disks.get(one, ())):
        await host.run(
            ["sh", "-c", REMOVE, "sh", disk.draft],
            reason="Incus rejected the image's instance or volume",
            timeout=REMOVING,
        )
    if left:
        advice = "Fix the cause, then run the same command again to restore the rest."
        raise HostsError([HostError(host.name, f"{one}: {why}", advice=advice) for one, why in left.items()])


def _note_stopped(cluster: Cluster, restored: Sequence[Item]) -> None:
    """Name the restored instances, and give the commands for those that ran and that no bootstrap will start."""
    cluster.note(f"restored, and stopped until you run `incus start`: {', '.join(one.full_name for one in restored)}")
    configured = set(map(str, entries(cluster.topology.incus.instances)))
    ran = (one for one in restored if one.body.get("status") == "Running" and one.full_name not in configured)
    if commands := [shlex.join(["incus", "start", one.name, "--project", one.project]) for one in ran]:
        cluster.note(
            "a bootstrap starts only the instances in the topology; to start the others that ran at the time of the "
            f"backup, run `{'; '.join(commands)}` on a host"
        )


async def _create_objects(cluster: Cluster, work: Work, items: Sequence[Item]) -> dict[Item, str]:
    """Create the objects, retrying while there is progress, and return the error for each rejected object."""
    left = dict.fromkeys(items, "")
    while left:
        before = len(left)
        left = {
            one: why
            for one in left
            if (why := await _create_object(cluster, one, work.disks[one], begun=one in work.there))
        }
        if len(left) == before:
            break
    return left


async def _import_all(cluster: Cluster, chain: Sequence[Saved], items: Sequence[Item]) -> dict[Item, str]:
    """Import the exported objects, and return the error for each object that Incus rejects."""
    refused: dict[Item, str] = {}
    if isinstance(chain[-1], Stored):
        for one in items:
            await importer(cluster, one, refused)(chain[-1])
    else:
        await streams.replay(chain, {one.export: importer(cluster, one, refused) for one in items})
    for item in (one for one in items if one not in refused):
        if item.kind == "image":
            await incusapi.change(cluster.leader, *_update(item), reason=f"restoring the properties of the {item}")
            statement = database.complete_image(item.project, item.name, item.body["created_at"], item.body["filename"])
            await _execute(cluster.leader, item, [statement])
        elif item.kind == "instance":
            await _execute(cluster.leader, item, _instance_statements(item))
    return refused


async def _create_object(cluster: Cluster, item: Item, disks: Sequence[ImageToRestore], *, begun: bool) -> str:
    """Create or update one object, and return Incus' error message, or "" on success."""
    host, reason = cluster.leader, f"the cluster lacks the {item}"
    if not (begun and disks):
        accepted = await stateful.without_inheritance(host, item)
        request = _update(accepted) if begun else _request(accepted, cluster.hosts, with_data=bool(disks))
        result = await incusapi.change(host, *request, reason=reason, timeout=SECONDS, ok=(0, 1))
        if not result.ok:
            # the network would remain in the state Errored
            if item.kind == "network" and not begun and "already" not in result.stderr:
                await incusapi.change(
                    host, "DELETE", item.url(item.path), None, reason="the network was only partly created", ok=(0, 1)
                )
            return result.stderr.strip().removeprefix("Error: ") or "Incus rejected the request"
    if item.kind == "bucket" and not begun:
        reason = "the archived bucket keys replace the 'admin' key that Incus creates automatically"
        await incusapi.change(host, "DELETE", item.url(f"{item.path}/keys/admin"), None, reason=reason)
    if disks or item.kind == "instance":
        await _complete(host, item, disks)
    return ""


async def _complete(host: Host, item: Item, disks: Sequence[ImageToRestore]) -> None:
    """Restore the snapshots, data and identity of an empty instance or volume, then remove its `UNFINISHED` key."""
    saved = item.body.get("snapshots", ())
    names = [snapshots.name_of(one) for one in saved]
    wanted = [name for name in names if all(name in disk.image.snapshots.values() for disk in disks)]
    kept = [await snapshots.name_layers(host, disk.draft, disk.image, wanted) for disk in disks]
    if saved := [one for one in saved if all(snapshots.name_of(one) in own for own in kept)]:
        await snapshots.create(host, item, saved)
    for disk in disks:
        argv = ["sh", "-c", _REPLACE, "sh", disk.final, disk.draft]
        await host.run(argv, reason="the restored data replaces the empty image", timeout=REMOVING)
    owner, created = object_id(item), item.body["created_at"]
    first = [
        one for each in saved for one in database.complete_snapshot(item.kind, owner, snapshots.name_of(each), each)
    ]
    last = (
        _instance_statements(item) if item.kind == "instance" else database.complete_volume(owner, created, UNFINISHED)
    )
    await _execute(host, item, [*first, *last])


async def _execute(host: Host, item: Item, statements: Sequence[str]) -> None:
    await execute_secretly(host, *statements, reason=f"completing the restore of the {item}")


def _update(item: Item) -> tuple[str, str, dict[str, Any]]:
    return "PUT", item.url(item.path), {key: value for key, value in item.body.items() if key not in _READ_ONLY_FIELDS}


def _request(item: Item, members: Collection[str], *, with_data: bool) -> tuple[str, str, dict[str, Any]]:
    body = {key: value for key, value in item.body.items() if key not in _READ_ONLY_FIELDS}
    config = {
        key: value
        for key, value in (body.get("config") or {}).items()
        if item.kind == "volume" or not key.startswith("volatile.") or key.endswith((".hwaddr", ".base_image"))
    }
    if item.body.get("type") == "virtual-machine" and STATEFUL not in item.body.get("expanded_config", config):
        config[STATEFUL] = "false"  # the default profile may enable this setting, which forbids some devices
    body["config"] = config | ({UNFINISHED: "true"} if with_data else {})
    if (item.kind, item.name) == ("profile", "default"):  # every project already has this profile
        return "PUT", item.url(item.path), body
    located = item.kind in {"instance", "volume"} and item.body["location"] in members
    url = item.url(item.collection) + (f"&target={item.body['location']}" if located else "")
    return "POST", url, body | ({"source": {"type": "none"}} if item.kind == "instance" else {})


def object_id(item: Item) -> str:
    """Return the SQL that selects the id of an instance, or of a volume on Ceph."""
    return database.object_id(item.project, item.name, "" if item.kind == "instance" else item.pool)


def _instance_statements(item: Item) -> list[str]:
    """Return the SQL statements that restore an instance's creation date, identity and addresses.

    The statements delete `volatile.apply_template` unless the archive has it, so that the first start does not
    overwrite files such as /etc/hosts. They also delete any address that is not in `item`, because an import may have
    restored an address that another instance now uses.
    """
    instance, config, template = object_id(item), item.body["config"], "volatile.apply_template"
    kept = {key: config[key] for key in config if key in {*_IDENTITY, template} or key.endswith((ADDRESSES, ".hwaddr"))}
    surplus = [UNFINISHED, template, *ADDRESS_KEYS]
    return [database.date_instance(instance, item.body["created_at"]), *database.replace_keys(instance, kept, surplus)]
