"""Check that the members can forward requests to each other, as `incus list`, `incus exec` and migrations require.

The status Online does not show this, because the heartbeats and the database use other connections.
"""

import asyncio
from collections.abc import Sequence

from meshctl.contract.role import Problem
from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi

_ADVICE = (
    "The members reconnect within a minute after one has restarted. If the error stays, run bootstrap, and read "
    "`journalctl -u incus` on this host."
)


def pairs(hosts: Sequence[Host]) -> list[tuple[Host, str]]:
    """Pair each member with the name of the next one, so that each sends one request and receives one."""
    targets = [*hosts[1:], *hosts[:1]]
    return [(host, target.name) for host, target in zip(hosts, targets, strict=True) if host is not target]


async def problems(hosts: Sequence[Host]) -> list[Problem]:
    """Return a problem for each member whose request for the next member fails."""
    found = await asyncio.gather(*(problem(host, target, incusapi.READ) for host, target in pairs(hosts)))
    return [one for one in found if one]


async def problem(host: Host, target: str, seconds: float) -> Problem | None:
    """Ask a member for something that it must fetch from `target`. Raises CommandTimeout if it does not answer."""
    path = f"/1.0?target={target}"
    try:
        await incusapi.read(host, path, incusapi.config, timeout=seconds)
    except CommandError as error:
        what = f"Incus cannot forward requests to {target}"
        return Problem(
            host.name, what, f"an answer from {target}", error.stderr.strip(), f"incus query '{path}'", _ADVICE
        )
    return None
