"""Create a storage pool on every member, resuming an interrupted attempt if necessary."""

from tenacity import AsyncRetrying, retry_if_exception, stop_after_attempt

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, creation
from meshctl.services.incus.creation import Wanted
from meshctl.services.parsing import parse_output

from . import access, locks, moved, parse, wanted
from .wanted import CLIENT

ATTEMPTS = 4
"""The number of attempts to create a storage pool."""

_RBD = 30.0
"""The timeout for an rbd command, in seconds."""


async def converge(host: Host, cluster: Cluster, pool: Wanted, seen: Resource | None) -> None:
    """Create a storage pool that is missing or partly created, or enable exclusive locks on an existing pool.

    Raises RefusedError if the pool has a different source, or if its OSD pool holds images that do not belong to this
    Incus cluster.
    """
    if seen is None or not seen.created_on(pool.per_member):
        await _create_pool(host, cluster, pool, seen)
        return
    await moved.refuse(host, cluster, pool, seen)
    if seen.kind == "ceph":
        await locks.ensure(host, cluster, seen, wanted.place(pool), CLIENT)


async def _create_pool(host: Host, cluster: Cluster, pool: Wanted, seen: Resource | None) -> None:
    """Create the storage pool, and try again if Incus times out waiting for Ceph or for its database."""
    retrying = AsyncRetrying(stop=stop_after_attempt(ATTEMPTS), retry=retry_if_exception(_timed_out), reraise=True)
    async for attempt in retrying:
        if attempt.retry_state.attempt_number > 1:
            seen = await creation.find_resource(host, pool)
        with attempt:
            await _attempt(host, cluster, pool, seen)


def _timed_out(error: BaseException) -> bool:
    timeouts = (incusapi.RBD_TIMED_OUT, incusapi.NO_LEADER)
    return isinstance(error, CommandError) and any(pattern.search(error.stderr) for pattern in timeouts)


async def _attempt(host: Host, cluster: Cluster, pool: Wanted, seen: Resource | None) -> None:
    if incusapi.MARK in pool.once and wanted.place(pool):
        await access.allow(host, pool.kind, wanted.place(pool))
    await cluster.each(lambda _node, member: _clear_leftovers(member, pool, seen, asked=member.name == host.name))
    await creation.create_resource(host, pool, seen)


async def _clear_leftovers(member: Host, pool: Wanted, seen: Resource | None, *, asked: bool) -> None:
    """Remove what an interrupted attempt to create a storage pool has left on a member.

    Nothing is removed if the pool was created successfully on this member. Incus skips such a member on the next
    attempt, so it would not recreate the pool's placeholder RBD image. The other members would then fail with
    "Placeholder volume does not exist".
    """
    if seen and member.name in seen.locations and await incusapi.pool_here(member, pool.name) == incusapi.CREATED:
        return
    if asked and pool.kind == "ceph":
        await _remove_placeholder(member, wanted.place(pool))
    await creation.clear_folder(member, pool.name)
    if pool.kind == "dir":
        await creation.make_folder(member, pool.name, pool.per_member[member.name].get("source", ""))


async def _remove_placeholder(host: Host, osd_pool: str) -> None:
    """Remove the placeholder image that Incus leaves behind when it is killed while creating a pool.

    Incus would otherwise assume that another Incus installation uses the OSD pool. Raises RefusedError if the OSD pool
    holds other images.
    """
    argv = ["rbd", "--id", CLIENT, "ls", "--format", "json", osd_pool]
    listing = await host.query(argv, timeout=_RBD)
    images, mark = parse_output(host.name, argv, parse.images, listing.stdout), parse.placeholder(osd_pool)
    if others := sorted(images - {mark}):
        raise RefusedError(
            host.name,
            f"Ceph's pool '{osd_pool}' holds images that do not belong to this Incus cluster: {', '.join(others[:5])}",
            advice="Configure a different pool in ceph.pool, or recover the images with `incus admin recover`.",
        )
    if mark in images:
        argv = ["rbd", "--id", CLIENT, "--no-progress", "rm", f"{osd_pool}/{mark}"]
        await host.run(argv, reason="an interrupted attempt left this empty placeholder image behind", timeout=_RBD)
