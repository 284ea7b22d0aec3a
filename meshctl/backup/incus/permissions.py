"""Temporarily allow backups, snapshots and imports in a restricted project, which forbids them even for root."""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from urllib.parse import quote

from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.systemd import watchdog
from meshctl.topology import Topology

from .catalog import Item

_WATCHDOG = "restriction"

Lock = Callable[[], AbstractAsyncContextManager[object]]
"""A function that takes the cluster lock, which a watchdog needs, for a run that does not hold it."""


@asynccontextmanager
async def lift_restriction(host: Host, project: str, what: str, lock: Lock = nullcontext) -> AsyncIterator[None]:
    """Lift one project restriction for the duration of the context. If meshctl dies, a watchdog restores it."""
    config, key = await incusapi.read(host, f"/1.0/projects/{quote(project)}", incusapi.config), f"restricted.{what}"
    if not _forbids(config, what):
        yield
        return
    undo = ["incus", "project", "set", project, f"{key}={config.get(key, '')}"]
    async with lock():
        await watchdog.start(host, _WATCHDOG, undo)
        try:
            await host.run(["incus", "project", "set", project, f"{key}=allow"], reason=f"{project} forbids {what}")
            yield
        finally:
            await host.run(undo, reason=f"{project} forbids {what} again")
            await watchdog.stop(host, _WATCHDOG)


def _forbids(config: Mapping[str, str], what: str) -> bool:
    restricted = config.get("restricted", "").lower() in {"true", "1", "yes", "on"}
    return restricted and config.get(f"restricted.{what}") != "allow"


@asynccontextmanager
async def importing(host: Host, topology: Topology, item: Item) -> AsyncIterator[None]:
    """Allow low-level configuration keys in a restricted project while an instance is imported.

    Without this permission, Debian's Incus 6.0.4 rejects the `volatile.*` keys that the import itself sets. Raises
    RefusedError if any tenant has access to the project, because low-level keys would let the tenant become root on a
    host.
    """
    project, what = item.project, f"{item.body['type']}s.lowlevel"
    if _forbids(await incusapi.read(host, f"/1.0/projects/{quote(project)}", incusapi.config), what):
        trusted = await incusapi.read(host, "/1.0/certificates?recursion=1", list)
        names = [one["name"] for one in trusted if one["restricted"] and project in (one["projects"] or ())]
        names += [
            name for name, one in topology.incus.users.items() if one.projects != "all" and project in one.projects
        ]
        if names:
            raise RefusedError(
                host.name,
                f"the import needs restricted.{what}, which is not safe while {', '.join(names)} can use {project}",
                advice="Revoke that access until the restore is done. Either set `projects: []` in the topology and "
                "run bootstrap, or use `incus config trust edit`",
            )
    async with lift_restriction(host, project, what):
        yield
