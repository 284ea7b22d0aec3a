"""Restore a restricted project whose default profile has `migration.stateful`, as releases up to 0.4.0 set it.

Incus 7.0.2 creates no container that inherits this key in such a project.
"""

from dataclasses import replace
from typing import Any
from urllib.parse import quote

from meshctl.host.base import Host
from meshctl.services.incus import deleted_settings
from meshctl.services.incus.virtualization import STATEFUL

from .catalog import Item


async def without_inheritance(host: Host, item: Item) -> Item:
    """Return a tenant's default profile without the key, and a tenant's virtual machine with its own copy of it."""
    config = _new_config(item)
    if config is None or not await _is_restricted(host, item.project):
        return item
    return replace(item, body={**item.body, "config": config})


def _new_config(item: Item) -> dict[str, Any] | None:
    """Return the configuration that an object needs in a restricted project, or None if it needs no change."""
    config = dict(item.body.get("config") or {})
    if item.project == "default":
        return None
    if (item.kind, item.name) == ("profile", "default") and config.get(STATEFUL) == "true":
        del config[STATEFUL]
        return config
    inherits = STATEFUL not in config and item.body.get("expanded_config", {}).get(STATEFUL) == "true"
    if inherits and item.body.get("type") == "virtual-machine":
        return {**config, STATEFUL: "true"}
    return None


async def _is_restricted(host: Host, project: str) -> bool:
    """Return whether a project forbids low-level options for containers. One that is still missing does not."""
    found = await deleted_settings.find(host, f"/1.0/projects/{quote(project, safe='')}")
    config = found["config"] if found else {}
    return config.get("restricted") == "true" and config.get("restricted.containers.lowlevel") != "allow"
