"""Measure the volumes on local pools, and the free space that their hosts have for exports."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import select
from meshctl.services.parsing import parse_output
from meshctl.topology.sizes import bytes_of

from .catalog import Item

LOCAL_DRIVERS = frozenset({"dir", "btrfs", "lvm", "zfs"})

_MEASURE = 900.0
"""Timeout for running `du` on one container, in seconds."""
_RESERVE = 0.1
"""The fraction of a file system that an export leaves free."""
_POOLS = "/var/lib/incus/storage-pools"
_TYPES = {0: "container", 2: "custom", 3: "virtual-machine"}
"""The types of volumes in Incus' database (internal/server/db/storage_volumes.go). 1 is an image."""


@dataclass(frozen=True, slots=True)
class Volume:
    """An instance volume or a custom storage volume."""

    pool: str
    driver: str
    member: str
    type: str
    project: str
    name: str
    snapshots: int
    limit: str
    """The configured size of the volume, or Incus' default for block devices."""

    @property
    def full_name(self) -> str:
        """The name in the form PROJECT/NAME, or only NAME in the default project."""
        return f"{self.project}/{self.name}".removeprefix("default/")


async def all_volumes(host: Host) -> list[Volume]:
    """Return the volumes of all pools, including those of members that are offline."""
    rows = await select(host, database.VOLUME_SIZES)
    return [Volume(pool, driver, member, _TYPES[kind], *rest) for pool, driver, member, kind, *rest in rows]


async def used_bytes(cluster: Cluster, volume: Volume) -> int:
    """Return the bytes used by a volume on a local pool, or its size limit if the usage cannot be measured."""
    if (host := cluster.hosts.get(volume.member)) is None:
        return bytes_of(volume.limit)
    if volume.driver in {"dir", "btrfs"}:
        return await _disk_usage(host, volume)
    path = f"/1.0/storage-pools/{volume.pool}/volumes/{volume.type}/{quote(volume.name, safe='')}/state"
    usage = await incusapi.read(host, f"{path}?project={quote(volume.project)}&target={volume.member}", _usage)
    return usage or bytes_of(volume.limit)


async def export_size(cluster: Cluster, item: Item) -> int:
    """Return the uncompressed size of the item's export in bytes. Each snapshot counts as a full copy."""
    place = (item.pool, item.body["location"], item.body["type"], item.project, item.name)
    volumes: Sequence[Volume] = await all_volumes(cluster.hosts[item.body["location"]])
    own = (one for one in volumes if (one.pool, one.member, one.type, one.project, one.name) == place)
    return sum([await used_bytes(cluster, one) * (1 + one.snapshots) for one in own])


async def free_for_exports(host: Host) -> int:
    """Return the bytes that an export may take on a host."""
    argv = ["stat", "-f", "-c", "%a %b %S", "/var/lib/incus/backups/"]
    return parse_output(host.name, argv, _room, (await host.query(argv)).stdout)


def _room(output: str) -> int:
    free, total, block = map(int, output.split())
    return max(0, int(free - total * _RESERVE)) * block


def _usage(state: Any) -> int:
    return max(0, int((state.get("usage") or {}).get("used", 0)))


async def _disk_usage(host: Host, volume: Volume) -> int:
    custom = volume.type == "custom"
    name = volume.name if volume.project == "default" and not custom else f"{volume.project}_{volume.name}"
    argv = ["du", "-sxB1", "--", f"{_POOLS}/{volume.pool}/{volume.type}{'' if custom else 's'}/{name}"]
    result = await host.query(argv, timeout=_MEASURE, ok=(0, 1))  # 1: a file vanished meanwhile
    return parse_output(host.name, argv, lambda output: int((output.split() or ["0"])[0]), result.stdout)
