"""Unset the Incus settings that an earlier topology configured and the current topology does not.

A setting that the operator has since changed by hand is kept. So is a profile's TPM, which holds the keys of guests.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import tpm
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.resources import Declared
from meshctl.services.incus.uplink_routes import without_added

Json = Any
_PARTS = ("config", "devices")
_NO_IPV6 = {"ipv6.address": "none"}
"""The value that replaces a deleted `ipv6.address`. Incus would choose a subnet if the key were unset."""


def keys(earlier: Iterable[Mapping[str, Json]], wanted: Mapping[str, Json], present: Mapping[str, Json]) -> list[str]:
    """Return the keys that are not wanted any more and still have their earlier value.

    >>> keys([{"a": "1", "b": "1", "c": "1"}], {"a": "2"}, {"a": "1", "b": "1", "c": "mine", "d": "mine"})
    ['b']
    """
    deleted = ((key, value) for config in earlier for key, value in config.items() if key not in wanted)
    return sorted({key for key, value in deleted if value and present.get(key) == value})


def as_declared(one: Wanted) -> Declared:
    """Convert a storage pool or network to a `Declared` resource that has only its cluster-wide settings."""
    return Declared(word=one.word, collection=f"/1.0/{one.collection}", name=one.name, fields={"config": one.config})


async def find(host: Host, path: str) -> Json:
    """Return a resource, or None if it does not exist."""
    try:
        return await incusapi.read(host, path, dict)
    except CommandError as error:
        if "not found" in error.stderr.lower():
            return None
        raise


async def unset(host: Host, earlier: Iterable[Declared], wanted: Iterable[Declared]) -> None:
    """Remove settings and devices from the resources in `wanted` if the topology no longer configures them."""
    before = list(earlier)
    for resource in wanted:
        others = [other for other in before if other.path == resource.path and other.fields != resource.fields]
        if others and (entry := await find(host, resource.path)):
            await _unset(host, others, resource, entry)


async def _unset(host: Host, earlier: list[Declared], one: Declared, entry: Json) -> None:
    """Remove the settings and devices of one resource that the topology no longer configures.

    The same request also adds the new settings and devices. If the root disk device was renamed, two separate requests
    would briefly leave the resource without a root disk.
    """
    body, names = {**entry, **one.fields}, []
    for part in (part for part in _PARTS if part in one.fields):
        present = entry.get(part) or {}
        gone = keys((other.fields[part] for other in earlier), one.fields[part], without_added(present))
        gone = [key for key in gone if key != "ipv4.address" and present[key] != _NO_IPV6.get(key)]
        if part == "devices":
            gone = [name for name in gone if name not in tpm.devices(present)]
        merged = {**present, **{key: _NO_IPV6.get(key, "") for key in gone}, **one.fields[part]}
        body[part] = {key: value for key, value in merged.items() if value}
        names += gone
    if names:
        body.pop("used_by", None)
        reason = f"the topology no longer configures {', '.join(names)} for the {one.word} '{one.name}'"
        await incusapi.change(host, "PUT", one.path, body, reason=reason)


async def unset_on_server(
    host: Host, earlier: Iterable[Mapping[str, str]], wanted: Mapping[str, str], member: str = ""
) -> None:
    """Unset the server settings that were deleted from the topology, either cluster-wide or on one member."""
    if before := [one for one in earlier if one.keys() - wanted.keys()]:
        present = await incusapi.read(host, f"/1.0?target={member}" if member else "/1.0", incusapi.config)
        if gone := keys(before, wanted, present):
            argv = ["incus", "config", "set", *(["--target", member] if member else []), *(f"{key}=" for key in gone)]
            await host.run(argv, reason=f"the topology no longer configures {', '.join(gone)}", timeout=incusapi.CHANGE)
