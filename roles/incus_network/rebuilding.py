"""Make Incus write a router or a forward again that OVN has lost. Incus does that only when a setting changes."""

import asyncio
from functools import partial
from typing import Any

from meshctl.agent import database
from meshctl.agent.observer.networks import Missing, missing_objects
from meshctl.host.base import Host
from meshctl.services.incus.database import select
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Topology

from . import nb

_NETWORK_KEY, _FORWARD_KEY = "security.acls.default.ingress.logged", "user.meshctl.rebuilding"
"""The keys that are changed and restored. A network ignores a change of `user.*`."""


async def find_missing(host: Host, topology: Topology) -> list[Missing]:
    """Return the missing objects of all networks, routers first. If OVN does not answer, the gate reports that."""
    rows, listing = await asyncio.gather(
        select(host, database.OVN_OBJECTS), host.query(nb.attachments_command(host, topology), ok=None)
    )
    if not (rows and listing.ok):
        return []
    return parse_output(host.name, listing.argv, partial(_parse_missing, rows), listing.stdout)


async def converge(host: Host, topology: Topology) -> None:
    """Rebuild the objects that are missing now."""
    for one in await find_missing(host, topology):
        await _rebuild(host, one)


@parser
def _parse_missing(rows: list[Any], listing: str) -> list[Missing]:
    return list(missing_objects(rows, listing))


async def _rebuild(host: Host, one: Missing) -> None:
    key, command = _FORWARD_KEY if one.address else _NETWORK_KEY, partial(_command, one)
    before = (await host.query(command("get", key))).stdout.strip()
    # Another spelling of the same value changes nothing, even if the run is interrupted.
    spellings = ("true", "yes") if before.lower() in {"true", "1", "yes", "on"} else ("false", "no")
    await host.run(command("set", f"{key}={spellings[before == spellings[0]]}"), reason=f"OVN lacks {one}")
    await host.run(command("set", f"{key}={before}") if before else command("unset", key), reason=f"{one} is rebuilt")


def _command(one: Missing, verb: str, argument: str) -> list[str]:
    words = (one.kind, verb, one.network, one.address) if one.address else (verb, one.network)
    return ["incus", "network", *words, argument, "--project", one.project]
