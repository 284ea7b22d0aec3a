"""Merge settings from an archive into objects that already exist, such as those that bootstrap has just created."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from meshctl.services.incus.uplink_routes import NOTHING, listed, split, with_added
from meshctl.topology import Topology

from .catalog import Item

_FIELDS = {"project": ("config",), "network": ("config",), "profile": ("config", "devices")}
_NOT_RESTORED = ("volatile.", "features.", "user.meshctl")


def was_started(item: Item) -> bool:
    """Return whether the item is an instance that has run in this cluster."""
    return item.kind == "instance" and str(item.body.get("last_used_at", "")) > "1971"


def merge_settings(topology: Topology, saved: Item, there: Item, started: Collection[Item]) -> Item | None:
    """Return the existing object `there` with the settings of `saved` merged in, or None if nothing changes.

    `started` lists the instances that have run in this cluster. An object that one of them uses is never changed. Any
    other object receives the archived settings that it lacks. An existing value is overwritten only if no instance has
    run yet and the topology does not configure that value.
    """
    if saved.kind not in _FIELDS or _in_use(there, started):
        return None
    body = dict(there.body)
    for name in _FIELDS[saved.kind]:
        archived, present = _settings(saved, name), there.body[name] or {}
        open_keys = () if started else _unconfigured_keys(topology, saved, name, archived)
        body[name] = {**archived, **present, **{key: archived[key] for key in open_keys}}
    if saved.kind == "network":
        body["config"] |= _routes(saved.body["config"], there.body["config"])
    changed = replace(there, body=body)
    return changed if differences(changed, there) else None


def _routes(archived: Mapping[str, str], present: Mapping[str, str]) -> dict[str, str]:
    """Return an uplink's archived routes, combined with the routes that meshctl has added for projects.

    The archived routes are not restored if the uplink already has any other route.
    """
    pairs = {key: (split(key, archived.get(key, "")), split(key, present.get(key, ""))) for key in NOTHING}
    return {
        key: with_added(key, archived[key], now[0])
        for key, (old, now) in pairs.items()
        if any(old) and now[0] and not now[1]
    }


def differences(saved: Item, there: Item) -> list[str]:
    """Return the settings and devices of the archive that the existing object lacks, or has with a different value."""
    pairs = ((_settings(saved, name), there.body[name] or {}) for name in _FIELDS.get(saved.kind, ()))
    return [key for archived, present in pairs for key, value in archived.items() if not _has(present, key, value)]


def _has(settings: Mapping[str, Any], key: str, value: Any) -> bool:
    """Return whether `settings` has `value` for `key`. A list of uplink routes may also contain additional routes."""
    return set(listed(value)) <= set(listed(settings.get(key, ""))) if key in NOTHING else settings.get(key) == value


def _settings(item: Item, name: str) -> dict[str, Any]:
    return {key: value for key, value in (item.body[name] or {}).items() if not key.startswith(_NOT_RESTORED)}


def _in_use(item: Item, started: Collection[Item]) -> bool:
    if item.kind == "network" and item.body["type"] != "ovn":  # instances may use it through other networks
        return bool(started)
    users = set(_instances(item.body.get("used_by") or ()))
    return any((one.project, one.name) in users for one in started)


def _instances(paths: Iterable[str]) -> Iterator[tuple[str, str]]:
    for url in map(urlsplit, paths):
        collection, _, name = url.path.rpartition("/")
        if collection == "/1.0/instances":
            yield parse_qs(url.query).get("project", ["default"])[0], unquote(name)


def _unconfigured_keys(topology: Topology, item: Item, name: str, archived: Mapping[str, Any]) -> list[str]:
    """Return the keys that the topology does not set, whose current values were chosen by meshctl or Incus."""
    project = topology.incus.projects.get(item.project)
    if item.kind == "profile":
        section = (project.profiles if project else topology.incus.profiles).get(item.name)
        return [key for key in archived if not section or key not in getattr(section, name)]
    network = (project.own_networks if project else topology.incus.networks).get(item.name)
    chosen = item.kind == "network" and network and not network.address and "ipv4.address" not in network.config
    return [key for key in archived if key == "ipv4.address"] if chosen else []
