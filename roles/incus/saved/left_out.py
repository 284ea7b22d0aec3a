"""Name the data in Incus that an archive does not hold."""

from collections.abc import Iterator, Sequence
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.ceph_usage import size, stored
from meshctl.services.incus_database import select
from meshctl.services.parsing import parse_output

from . import catalog
from .volumes import OSD_POOL

_MEASURE = 900.0
"""Seconds for `du` to walk through one container."""
_NAMED = 5
_POOLS = "/var/lib/incus/storage-pools"

# Types of volumes: 0 container, 2 custom, 3 virtual machine (internal/server/db/storage_volumes.go).
_VOLUMES = """SELECT s.name, s.driver, COALESCE(n.name, ''), v.type, p.name, v.name FROM storage_volumes v
JOIN storage_pools s ON s.id = v.storage_pool_id JOIN projects p ON p.id = v.project_id
LEFT JOIN nodes n ON n.id = v.node_id WHERE v.type != 1 ORDER BY s.name, p.name, v.name"""
_OTHERS = """SELECT 'snapshots', COUNT(*), 0 FROM storage_volumes_snapshots
UNION ALL SELECT 'buckets', COUNT(*), 0 FROM storage_buckets
UNION ALL SELECT 'images that no server offers', COUNT(*), COALESCE(SUM(size), 0) FROM images
WHERE id NOT IN (SELECT image_id FROM images_source)"""
_DIRECTORIES = {0: "containers", 2: "custom", 3: "virtual-machines"}


async def left_out(cluster: Cluster, volumes: bool) -> list[str]:  # noqa: FBT001  (a callback's argument)
    """Return one line for each pool with such data, and one for each other kind of it."""
    host = next(iter(cluster.hosts.values()))
    rows, on_ceph = await select(host, _VOLUMES), await catalog.rbd_pools(host)
    lines = []
    for pool in dict.fromkeys(row[0] for row in rows if not (volumes and row[0] in on_ceph)):
        own = [row for row in rows if row[0] == pool]
        used = (await stored(host)).get(on_ceph[pool][OSD_POOL]) if pool in on_ceph else await _local_size(cluster, own)
        remarks = [size(used) if used is not None else "size unknown", *["--volumes adds it"] * (pool in on_ceph)]
        lines.append(f"the data of {_names(own)} on the pool {pool} ({'; '.join(remarks)})")
    return [*lines, *_others(await select(host, _OTHERS))]


async def _local_size(cluster: Cluster, rows: Sequence[Any]) -> int | None:
    """Only the volumes of pools that are directories can be measured while they are not mounted."""
    if any(driver not in {"dir", "btrfs"} or member not in cluster.hosts for _, driver, member, *_ in rows):
        return None
    paths: dict[str, list[str]] = {}
    for pool, _, member, kind, project, name in rows:
        directory = name if project == "default" and _DIRECTORIES[kind] != "custom" else f"{project}_{name}"
        paths.setdefault(member, []).append(f"{_POOLS}/{pool}/{_DIRECTORIES[kind]}/{directory}")
    return sum([await _disk_usage(cluster.hosts[member], own) for member, own in paths.items()])


async def _disk_usage(host: Host, paths: Sequence[str]) -> int:
    argv = ["du", "-sxB1", "--", *paths]
    told = await host.query(argv, timeout=_MEASURE, ok=(0, 1))  # 1: a file vanished meanwhile
    return parse_output(host.name, argv, _total, told.stdout)


def _total(output: str) -> int:
    return sum(int(line.split()[0]) for line in output.splitlines())


def _names(rows: Sequence[Any]) -> str:
    names = [f"{project}/{name}".removeprefix("default/") for *_, project, name in rows]
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if names[_NAMED:] else "")


def _others(rows: Sequence[Any]) -> Iterator[str]:
    for what, count, used in rows:
        if count:
            yield f"Incus' {what} ({count}{f', {size(used)}' if used else ''})"
