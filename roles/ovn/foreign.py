"""An OVN that meshctl didn't make: its networks are taken over only with its owner's consent."""

import asyncio
from collections.abc import Awaitable, Mapping

from meshctl.errors import RefusedError
from meshctl.host.base import Host

from .parse import Store


async def refused(
    host: Host, looking: Awaitable[Mapping[str, Store]], options: str, mark: str, file: str
) -> Mapping[str, Store]:
    """The stores that `looking` finds, all in one round trip.

    Raises RefusedError for logical networks and options of an OVN that meshctl did not make.

    `options`: the file of ovn-ctl's; `mark`: the file by which a host is known to have an OVN of ours, or one that its
    owner gives to the cluster; `file`: that of the northbound database.
    """
    stores, read, marked = await asyncio.gather(looking, host.read(options), host.read(mark))
    content = read or ""
    if "by meshctl" in content or marked is not None:
        return stores
    seen = [f"`{line[:80]}` in {options}" for line in content.splitlines() if line.strip() and line[:1] != "#"]
    rows = sum(store.rows for store in stores.values())
    if found := [*([f"{rows} logical switches and routers"] if rows else []), *seen[:1]]:
        raise RefusedError(
            host.name,
            f"it has an OVN that meshctl did not make: {' and '.join(found)}",
            advice=f"If it is not needed: `systemctl stop ovn-central; mv {options} {file} /root/`. To take its "
            f"networks into the cluster: `mkdir -p {mark.rpartition('/')[0]} && touch {mark}`. Then try again.",
        )
    return stores
