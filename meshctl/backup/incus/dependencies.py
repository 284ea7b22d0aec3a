"""Find the archived objects without which Incus cannot create a given object."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from .catalog import Item

_COLLECTIONS = {
    "network": "networks",
    "security.acls": "network-acls",
    **dict.fromkeys(("dns.zone.forward", "dns.zone.reverse.ipv4", "dns.zone.reverse.ipv6"), "network-zones"),
}
"""The settings that name other objects, and the API collection of those objects."""


def with_dependencies(selected: Iterable[Item], archived: Sequence[Item], missing: Collection[Item]) -> list[Item]:
    """Return the selected objects and the missing objects that they need, in the order of the archive."""
    wanted = set(selected)
    pending = [item for item in wanted if item in missing]
    while pending:
        needed = {item for item in _dependencies(pending.pop(), archived) if item in missing}
        pending += needed - wanted
        wanted |= needed
    return [item for item in archived if item in wanted]


def attached_volumes(instance: Item, archived: Sequence[Item]) -> list[Item]:
    """Return the archived custom volumes that an archived instance uses."""
    return [one for one in dict.fromkeys(_dependencies(instance, archived)) if one.kind == "volume"]


def _dependencies(item: Item, archived: Sequence[Item]) -> Iterator[Item]:
    """Yield the objects that an object names. A project without a feature uses the objects of the project `default`."""
    members = {"", item.body.get("location", "")}
    for collection, name in _references(item):
        named = [one for one in archived if (one.collection, one.name) == (collection, name) and one.member in members]
        own = [one for one in named if one.project == item.project]
        yield from own or (one for one in named if one.project == "default")


def _references(item: Item) -> Iterator[tuple[str, str]]:
    """Yield the API collection and the name of each object that an object names."""
    yield "projects", item.project
    yield from (("profiles", name) for name in item.body.get("profiles") or ())
    devices = item.body.get("expanded_devices") or item.body.get("devices") or {}
    for settings in (item.body.get("config") or {}, *devices.values()):
        yield from _references_in(settings)


def _references_in(settings: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    if "pool" in settings and "source" in settings:
        yield f"storage-pools/{settings['pool']}/volumes/custom", settings["source"].split("/")[0]
    for key, value in settings.items():
        if key in _COLLECTIONS:
            yield from ((_COLLECTIONS[key], name.strip()) for name in value.split(","))
