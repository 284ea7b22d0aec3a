"""The networks that Incus manages in its default project.

Its own list of networks has every NIC of the host as well, and for each it goes through all instances and profiles. The
project knows which of them are its own.
"""

import asyncio
from typing import Any

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, read
from meshctl.services.parsing import parser

PROJECT = "/1.0/projects/default"


async def networks(host: Host) -> dict[str, Resource]:
    """All of them by name. Raises as `incus.read` does."""
    found = await asyncio.gather(*(_one(host, path) for path in await read(host, PROJECT, paths)))
    return {name: network for one in found for name, network in one.items()}


async def _one(host: Host, path: str) -> dict[str, Resource]:
    try:
        return await read(host, path, lambda entry: incusapi.networks([entry]))
    except CommandError as error:
        if "not found" in error.stderr.lower():  # deleted meanwhile
            return {}
        raise


@parser
def paths(project: Any) -> list[str]:
    """Those of its networks, from `PROJECT`."""
    return [path for path in project["used_by"] or () if path.startswith("/1.0/networks/")]
