"""A restricted project forbids backups and snapshots even to root, so meshctl allows them for a moment."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from urllib.parse import quote

from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services import watchdog

_WATCHDOG = "restriction"


@asynccontextmanager
async def allowed(host: Host, project: str, what: str) -> AsyncIterator[None]:
    """Allow `backups` or `snapshots` inside. If the run ends meanwhile, the host forbids them again by itself."""
    config, key = await incusapi.read(host, f"/1.0/projects/{quote(project)}", incusapi.config), f"restricted.{what}"
    if config.get("restricted", "").lower() not in {"true", "1", "yes", "on"} or config.get(key) == "allow":
        yield
        return
    undo = ["incus", "project", "set", project, f"{key}={config.get(key, '')}"]
    await watchdog.start(host, _WATCHDOG, undo)
    try:
        await host.run(["incus", "project", "set", project, f"{key}=allow"], reason=f"{project} forbids {what}")
        yield
    finally:
        await host.run(undo, reason=f"{project} forbids {what} again")
        await watchdog.stop(host, _WATCHDOG)
