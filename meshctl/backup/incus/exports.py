"""Back up and restore data that is not on Ceph: exports of local instances and volumes, and images."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, nullcontext
from datetime import UTC, datetime, timedelta
from typing import Any

from meshctl.agent import database
from meshctl.agent.sizes import format_size
from meshctl.backup.archives import streams
from meshctl.backup.repository.stored import Stored
from meshctl.backup.repository.workers import TaskError
from meshctl.contract.backup import Piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import select
from meshctl.services.incus.images import SYNCING
from meshctl.services.parsing import parse_output

from . import catalog
from .catalog import Item
from .permissions import Lock, importing, lift_restriction
from .sizes import LOCAL_DRIVERS, export_size, free_for_exports

LOCAL, IMAGES = "local", "images"

_NAME = "meshctl"
_LONGEST = timedelta(days=1)
"""The time limit for an export. After this time, Incus also deletes an export that a killed run left behind."""
_HOME = "/var/lib/incus"
_PACK_IMAGE = f'set -o pipefail; cd {_HOME}/images && tar -c "$1"* | gzip -1'
_IMPORT_IMAGE = f"""set -e; d=$(mktemp -d {_HOME}/images/incus_build_XXXXXX); trap 'rm -rf "$d"' EXIT
trap 'exit 143' HUP INT TERM
tar -xz -C "$d"; incus image import -q --project "$1" "$d"/* </dev/null"""


async def exports(cluster: Cluster, _stamp: str, _base: str) -> AsyncIterator[Piece]:
    """Export the volumes and instances on local pools, with their snapshots.

    Volumes come first, because they must be restored before the instances that use them.
    """
    first = next(iter(cluster.hosts.values()))
    drivers, failures = await catalog.drivers(first), []
    for item in (one for one in await catalog.list_for_backup(first) if drivers.get(one.pool) in LOCAL_DRIVERS):
        try:
            async for one in _export(cluster, item):
                yield one
        except HostError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


async def _export(cluster: Cluster, item: Item) -> AsyncIterator[Piece]:
    host = await host_with_room(cluster, item)
    async with exported(host, item, _NAME, "gzip", nullcontext) as file:
        async for one in streams.whole(host, item.export, ["cat", file]):
            yield one


async def host_with_room(cluster: Cluster, item: Item) -> Host:
    """Return the host that exports an item. Raises HostError if it is unreachable, or lacks the space for the export.

    Incus first writes the whole export to the member's disk. An export that would nearly fill the disk is refused,
    because the Ceph monitor on that host stops when less than 5 % of the disk is free.
    """
    member = item.body["location"]
    if (host := cluster.hosts.get(member)) is None:
        raise HostError(member, f"the {item} cannot be read, because its host is unreachable")
    needed, free = await export_size(cluster, item), await free_for_exports(host)
    if needed > free:
        raise HostError(
            member,
            f"the export of the {item} needs up to {format_size(needed)}, "
            f"but only {format_size(free)} are free for it on {member}",
            advice="Delete some of its snapshots, because each counts as a full copy, or set the Incus option "
            "storage.backups_volume on that host.",
        )
    return host


@asynccontextmanager
async def exported(host: Host, item: Item, name: str, compression: str, lock: Lock) -> AsyncIterator[str]:
    """Yield the path of a temporary export on the item's host."""
    backup = _on_member(item, f"{item.path}/backups/{name}")
    await incusapi.change(
        host, "DELETE", backup, None, reason="an interrupted backup may have left an export", ok=(0, 1)
    )
    await _write_export(host, item, {"name": name, "compression_algorithm": compression}, lock)
    try:
        yield f"{_directory(item)}/{name}"
    finally:
        await incusapi.change(host, "DELETE", backup, None, reason="the temporary export is no longer needed")


def _on_member(item: Item, path: str) -> str:
    return item.url(path) + (f"&target={item.member}" if item.member else "")


async def _write_export(host: Host, item: Item, options: dict[str, str], lock: Lock) -> None:
    body = {**options, "expires_at": (datetime.now(UTC) + _LONGEST).isoformat()}
    argv = ["incus", "query", "-X", "POST", "-d", json.dumps(body), _on_member(item, f"{item.path}/backups")]
    async with lift_restriction(host, item.project, "backups", lock):
        result = await host.run(argv, reason=f"the {item} is on a local pool")
    operation = parse_output(host.name, argv, lambda output: str(json.loads(output)["id"]), result.stdout)
    failure = await incusapi.read(host, f"/1.0/operations/{operation}/wait", _failure, timeout=_LONGEST.total_seconds())
    if failure:
        raise HostError(host.name, f"Incus cannot export the {item}: {failure}")


def _failure(operation: Any) -> str:
    return str(operation["err"])


def _directory(item: Item) -> str:
    """Return the directory in which Incus writes the export (see cmd/incusd/backup.go).

    meshctl reads the file directly, because the Incus client would load the whole export into memory.
    """
    name = f"{item.project}_{item.name}"
    if item.kind == "volume":
        return f"{_HOME}/backups/custom/{item.pool}/{name}"
    return f"{_HOME}/backups/instances/{item.name if item.project == 'default' else name}"


async def images(cluster: Cluster, _stamp: str, _base: str) -> AsyncIterator[Piece]:
    """Save the images that were imported or published, from a member that has their files."""
    holders, failures = await image_holders(cluster), []
    for item in (one for one in await catalog.list_objects(cluster.leader) if one.kind == "image"):
        if item.name not in holders:
            failures.append(without_holder(cluster, item))
            continue
        async for one in streams.whole(holders[item.name], item.export, pack_command(item)):
            yield one
    if failures:
        raise HostsError(failures)


async def image_holders(cluster: Cluster) -> dict[str, Host]:
    rows = await select(cluster.leader, database.IMAGE_HOLDERS)
    return {image: cluster.hosts[name] for image, name in rows if name in cluster.hosts}


def without_holder(cluster: Cluster, image: Item) -> HostError:
    return HostError(
        cluster.leader.name,
        f"no reachable host has the files of the {image} ({format_size(image.body['size'])})",
        advice="Start the host that has them, or delete the image if that host is gone.",
    )


def pack_command(image: Item) -> list[str]:
    return ["bash", "-c", _PACK_IMAGE, "bash", image.name]


def importer(
    cluster: Cluster, item: Item, refusals: dict[Item, str]
) -> Callable[[streams.Stream | Stored], Awaitable[None]]:
    """Return a function that imports the item from a backup, on its original member if that still exists.

    The import is atomic. If Incus rejects it, the error message is stored in `refusals`.
    """
    host = cluster.hosts.get(item.body.get("location", ""), cluster.leader)

    async def load(source: streams.Stream | Stored) -> None:
        try:
            async with importing(host, cluster.topology, item) if item.kind == "instance" else nullcontext():
                if isinstance(source, Stored):
                    await source.pipe(cluster, host, item.export, _import(item, host))
                else:
                    await host.send(_import(item, host), source.chunks, reason=f"the cluster lacks the {item}")
        except (RefusedError, TaskError) as error:
            if SYNCING not in error.message:
                refusals[item] = f"{error.message}. {error.advice}"
        except CommandError as error:
            if SYNCING not in error.stderr:
                refusals[item] = error.stderr.strip().removeprefix("Error: ") or error.message

    return load


def _import(item: Item, host: Host) -> Sequence[str]:
    if item.kind == "image":
        return ["bash", "-c", _IMPORT_IMAGE, "bash", item.project]
    options = ["-q", "--project", item.project]
    if item.kind == "volume":
        return [
            "incus",
            "storage",
            "volume",
            "import",
            *options,
            "--target",
            host.name,
            item.pool,
            "/dev/stdin",
            item.name,
        ]
    return ["incus", "import", *options, "--storage", item.pool, "-", item.name]
