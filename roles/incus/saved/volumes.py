"""Instances and volumes on Ceph into an archive: from snapshots, and only what has changed since the last archive."""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from itertools import count

from meshctl.contract.backup import Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.services.together import together

from . import catalog
from .layers import INDEX, READER, SECONDS, Begun, Image, diffs
from .moments import Moment, frozen, moments

OSD_POOL = "ceph.osd.pool_name"


async def volumes(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece]:
    """All snapshots first, so that they are of about the same moment. One that fails doesn't keep the others out."""
    hosts = list(cluster.hosts.values())
    items, pools = await asyncio.gather(catalog.look(hosts[0]), catalog.rbd_pools(hosts[0]))
    failures = [HostError(one.body["location"], f"{one} can't be read") for one in items if one.images and not one.pool]
    images = []
    for moment in moments([one for one in items if one.pool in pools]):
        try:
            images += await _snapshots(hosts[0], moment, pools, base)
        except CommandError as error:
            failures.append(error)
    for image in images:
        try:
            async for one in _pieces(hosts, image, stamp):
                yield one
        except CommandError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


async def _snapshots(host: Host, moment: Moment, pools: Mapping[str, Mapping[str, str]], base: str) -> list[Begun]:
    images = []

    async def one(pool: str, name: str) -> None:
        osd_pool = pools[pool][OSD_POOL]
        argv = ["python3", "-", "begin", osd_pool, name, base]
        told = await host.run(argv, stdin=READER, reason="a snapshot for the backup", timeout=SECONDS)
        images.append(parse_output(host.name, argv, partial(_begun, pool, osd_pool, name), told.stdout))

    async with frozen(host, moment.frozen):
        await together(*(one(item.pool, name) for item in moment.items for name in item.images))
    return images


def _begun(pool: str, osd_pool: str, name: str, output: str) -> Begun:
    told = json.loads(output)
    image = Image(pool, name, told["id"], told["size"], told["base"], told["snapshots"])
    return Begun(image, osd_pool, told["since"], [(number, size) for number, size in told["layers"]])


async def _pieces(hosts: Sequence[Host], begun: Begun, stamp: str) -> AsyncIterator[Piece]:
    """The parts are numbered, because they must be applied in this order."""
    image, numbers = begun.image, count()
    async for content in diffs(hosts, begun):
        yield piece(f"{image.folder}/{next(numbers):06}.diff.gz", content)
    yield piece(f"{image.folder}/{INDEX}", json.dumps(asdict(image)).encode())
    argv = ["python3", "-", "finish", begun.osd_pool, image.name, stamp]
    await hosts[0].run(argv, stdin=READER, reason="the next backup builds on this snapshot")
