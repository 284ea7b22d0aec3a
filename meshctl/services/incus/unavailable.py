"""Find the storage pools and networks that Incus could not start on a member.

This happens when Incus starts before Ceph or a NIC, for example after a power loss. The cluster-wide status is still
Created, but instances that need the resource do not start on that member. Incus (6.0 and 7) retries every minute. Until
it succeeds, it keeps a warning that names the member but not the pool or network.
"""

import asyncio
from collections.abc import Sequence
from typing import Any

from meshctl.contract.role import Problem
from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services.incus import read, status_on
from meshctl.services.incus.creation import Wanted
from meshctl.services.parsing import parser

WARNINGS = "/1.0/warnings?recursion=1"
UNAVAILABLE = "Unavailable"

_TYPES = frozenset({"Storage pool unavailable", "Network unavailable"})
_ADVICE = (
    "Incus tries again every minute, and then starts the waiting instances. `incus warning show` prints the reason."
)


async def problems(host: Host, wanted: Sequence[Wanted]) -> list[Problem]:
    """Return a problem for each storage pool or network that is unavailable on a member. `host` can be any member."""
    try:
        members = await read(host, WARNINGS, warned)
    except CommandError:  # listing fails if a warning refers to a deleted object, so query all members
        members = frozenset(member for one in wanted for member in one.per_member)
    asked = [(one, member) for one in wanted for member in one.per_member if member in members]
    found = await asyncio.gather(*(_unavailable(host, one, member) for one, member in asked))
    return [_problem(one, member) for (one, member), unavailable in zip(asked, found, strict=True) if unavailable]


async def _unavailable(host: Host, one: Wanted, member: str) -> bool:
    try:
        return await status_on(host, one.collection, one.name, member) == UNAVAILABLE
    except CommandError as error:
        if "not found" in error.stderr.lower():  # the gate reports a missing resource separately
            return False
        raise


def _problem(one: Wanted, member: str) -> Problem:
    what = f"{one.word} {one.name} is unavailable on this member"
    return Problem(member, what, "started by Incus", UNAVAILABLE, "incus warning list", _ADVICE, blocks_starts=True)


@parser
def warned(data: Any) -> frozenset[str]:
    """Return the members that have an unresolved warning about an unavailable pool or network, acknowledged or not."""
    return frozenset(one["location"] for one in data if one["type"] in _TYPES and one["status"] != "resolved")
