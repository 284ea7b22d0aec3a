"""List the data of Incus that a backup does not include."""

from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence

from meshctl.agent import database
from meshctl.agent.sizes import format_size
from meshctl.contract.backup import HISTORY, Omission
from meshctl.contract.cluster import Cluster
from meshctl.services.ceph.usage import stored
from meshctl.services.incus.database import select

from . import catalog
from .exports import IMAGES, LOCAL
from .sizes import LOCAL_DRIVERS, Volume, all_volumes, used_bytes
from .unmanaged import unmanaged_data
from .volumes import DATA_POOL, OSD_POOL

_NAMED = 5


async def left_out(cluster: Cluster, included: Collection[str]) -> list[Omission]:
    """List the data that the backup omits. The CephFS role and the gateway's role list their files and objects."""
    volumes = await all_volumes(cluster.leader)
    lasting = [*_snapshots_on_cephfs(volumes), *await unmanaged_data(cluster, volumes)]
    return await not_included(cluster, included) + lasting


async def not_included(cluster: Cluster, included: Collection[str]) -> list[Omission]:
    """List the data that a backup could hold, but whose kind is not included."""
    omissions = [one async for one in _pools_that_are_not_included(cluster, included)]
    if IMAGES not in included:
        for count, total in await select(cluster.leader, database.OWN_IMAGES):
            if count:
                what = f"Incus images that cannot be downloaded again ({count}, {format_size(total)})"
                omissions.append(Omission(what, IMAGES, size=total))
    return omissions


async def _pools_that_are_not_included(cluster: Cluster, included: Collection[str]) -> AsyncIterator[Omission]:
    volumes, on_ceph = await all_volumes(cluster.leader), await catalog.rbd_pools(cluster.leader)
    for pool, driver in dict.fromkeys((one.pool, one.driver) for one in volumes):
        own = [one for one in volumes if one.pool == pool]
        if pool in on_ceph and "volumes" not in included:
            kind, used = "volumes", _bytes_on_ceph(on_ceph[pool], await stored(cluster.leader))
        elif driver in LOCAL_DRIVERS and LOCAL not in included:
            kind, used = LOCAL, sum([await used_bytes(cluster, one) for one in own])
        else:
            continue
        yield Omission(f"the data of {_names(own)} on the pool {pool} ({format_size(used)})", kind, size=used)


def _bytes_on_ceph(settings: Mapping[str, str], used: Mapping[str, int]) -> int:
    return used.get(settings.get(DATA_POOL) or settings[OSD_POOL], 0)


def _snapshots_on_cephfs(volumes: Sequence[Volume]) -> Iterator[Omission]:
    for volume in volumes:
        if volume.driver == "cephfs" and volume.snapshots:
            what = f"the snapshots of {volume.full_name} on the pool {volume.pool} (size unknown)"
            yield Omission(what, HISTORY, volume.full_name)


def _names(volumes: Sequence[Volume]) -> str:
    names = [one.full_name for one in volumes]
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if names[_NAMED:] else "")
