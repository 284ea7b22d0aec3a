"""Wait until an Incus member forwards requests to members that have restarted.

A restarted member is listed as online at once, but the others reconnect to it only at the next heartbeat. Until then,
they refuse requests for it with "Server isn't ready yet" (`EventListenerWait` in events.go).
"""

from collections.abc import Iterable

from meshctl.contract.membership import despite_errors
from meshctl.host.base import Host
from meshctl.services import incus as incusapi

_HEARTBEATS = 60.0
"""Seconds to wait for the connection. Incus sends a heartbeat every ten seconds."""


async def await_members(host: Host, names: Iterable[str]) -> None:
    """Wait until requests on `host` reach the named members. Raises WaitError."""
    paths = [f"/1.0?target={name}" for name in names]

    async def forwarded() -> str:
        for path in paths:
            await incusapi.read(host, path, incusapi.config)
        return ""

    if paths:
        await host.until("Incus to reach the restarted members", despite_errors(forwarded), timeout=_HEARTBEATS)
