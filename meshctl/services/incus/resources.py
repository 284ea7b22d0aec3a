"""Create and update the Incus resources that the topology declares, such as ACLs, zones, profiles and projects.

meshctl manages only what is declared. Resources, fields and settings that the topology does not mention are left
unchanged. Storage pools and networks must be defined on each member first, so the parent package creates them.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.secret_keys import display_value

Json = Any
Seen = Mapping[str, Json]
"""The existing Incus resources of every type that the topology declares, keyed by API path."""

_MERGED = ("config", "devices")
"""The fields that are compared and updated key by key. All other fields are replaced as a whole."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Declared:
    """An Incus resource as the topology declares it."""

    word: str
    """The name of the resource type in messages, such as "network ACL"."""
    collection: str
    """The API path of the resource's collection, such as `/1.0/network-acls`."""
    name: str
    fields: Mapping[str, Json]
    """The resource's fields in the format of the Incus API.

    The field `config` is included even if it is empty, because Incus 6.0 crashes on a PATCH request without that field.
    """
    fixed: Mapping[str, Json] | None = None
    """The fields that are set when the resource is created and cannot be changed afterwards."""
    key: str = "name"
    """The field that identifies the resource: `listen_address` for a forward, `fingerprint` for a certificate."""
    project: str = ""
    whole: bool = False
    """Whether updates must send the complete resource, because Incus does not merge a PATCH for this type."""
    unset: Mapping[str, str] = field(default_factory=dict)
    """The default values that Incus uses for unset settings."""

    @property
    def listing(self) -> str:
        """The API path that lists all resources of this type."""
        return f"{self.collection}?recursion=1" + (f"&project={quote(self.project)}" if self.project else "")

    @property
    def within(self) -> str:
        """The API path of the parent resource, such as the network of a forward."""
        return self.collection.rpartition("/")[0]

    @property
    def path(self) -> str:
        """The API path of this resource."""
        return self.path_of(self.name)

    def path_of(self, name: str) -> str:
        """Return the API path of the resource called `name` in the same collection and project."""
        own = f"{self.collection}/{quote(name, safe='')}"
        return own + (f"?project={quote(self.project)}" if self.project else "")


async def read_resources(host: Host, wanted: Sequence[Declared]) -> Seen:
    """Read the collections that contain the wanted resources, concurrently and each only once."""
    kinds = {one.listing: one for one in wanted}
    found = await asyncio.gather(*(incusapi.read(host, path, list) for path in kinds))
    listed = zip(kinds.values(), found, strict=True)
    return {one.path_of(str(entry[one.key])): entry for one, entries in listed for entry in entries}


def undeclared(wanted: Iterable[Declared], seen: Seen) -> list[str]:
    """Return the paths of the resources that meshctl created and that the topology no longer declares."""
    paths = {one.path for one in wanted}
    return [path for path, one in seen.items() if path not in paths and incusapi.MARK in (one.get("config") or {})]


async def converge(host: Host, wanted: Iterable[Declared], seen: Seen) -> None:
    """Create or update the resources in order, because a later resource may refer to an earlier one."""
    for one in wanted:
        entry = seen.get(one.path)
        if entry is None:
            await _create_resource(host, one)
        elif differs := differing(one, entry):
            method, body = ("PUT", _put_body(one, entry)) if one.whole else ("PATCH", _patch_body(one, entry, differs))
            reason = f"the {one.word} '{one.name}' has settings that differ from the topology: {', '.join(differs)}"
            await incusapi.change(host, method, one.path, body, reason=reason)


async def _create_resource(host: Host, one: Declared) -> None:
    fields = dict(one.fields)
    if "config" in fields:
        fields["config"] = {**_nonempty_settings(fields["config"]), incusapi.MARK: "true"}
    path = one.collection + (f"?project={quote(one.project)}" if one.project else "")
    body = {one.key: one.name, **(one.fixed or {}), **fields}
    await incusapi.change(host, "POST", path, body, reason=f"there is no {one.word} '{one.name}'")


def differing(one: Declared, entry: Json) -> dict[str, tuple[Json, Json]]:
    """Return the wanted and the current value of each field that differs.

    `config` and `devices` are compared and reported by key, such as `user.owner`.
    """
    found = {}
    for name, value in one.fields.items():
        current = entry.get(name)
        if name not in _MERGED:
            found[name] = value, current
        else:
            found |= {key: (part, (current or {}).get(key) or one.unset.get(key)) for key, part in value.items()}
    return {
        name: (value, current)
        for name, (value, current) in found.items()
        if _without_empty(value) != _without_empty(current)
    }


def problems(host: str, wanted: Iterable[Declared], seen: Seen) -> list[Problem]:
    """Return a problem for each missing resource and for each setting that differs from the topology."""
    return [problem for one in wanted for problem in _problems(host, one, seen.get(one.path))]


def _problems(host: str, one: Declared, entry: Json) -> Iterable[Problem]:
    command = f"incus query '{one.path}'"
    if entry is None:
        yield Problem(
            host,
            f"there is no {one.word} '{one.name}'",
            one.name,
            "missing",
            command,
            bootstrap_first("Run bootstrap to create it."),
        )
        return
    for name, (value, current) in differing(one, entry).items():
        advice = bootstrap_first(
            "Run bootstrap to set the value. To keep the current value, configure it in the topology."
        )
        what = f"the setting {name} of the {one.word} {one.name} differs from the topology"
        yield Problem(host, what, display_value(name, value), display_value(name, current), command, advice)


def _patch_body(one: Declared, entry: Json, differs: Iterable[str]) -> Json:
    """Return the body of a PATCH, with only the differing keys of `config` and `devices`.

    All other fields are sent in full, including the description, because a PATCH clears the fields that it omits.
    """
    kept = {"description": entry["description"]} if entry.get("description") else {}
    parts = {
        field: {key: part for key, part in value.items() if key in differs} if field in _MERGED else value
        for field, value in one.fields.items()
    }
    return {**kept, **parts}


def _put_body(one: Declared, entry: Json) -> Json:
    kept = {"description": entry.get("description", "")}
    merged = {
        field: _nonempty_settings({**(entry.get(field) or {}), **one.fields[field]})
        for field in _MERGED
        if field in one.fields
    }
    return {**kept, **one.fields, **merged}


def _nonempty_settings(config: Mapping[str, Json]) -> dict[str, Json]:
    """Return the settings without those that have empty values.

    Incus does not enforce some project restrictions if their key is set to an empty value.
    """
    return {key: value for key, value in config.items() if value != ""}


def _without_empty(value: Json) -> Json:
    """Remove empty values recursively for a comparison, because Incus omits some empty fields and returns others."""
    if isinstance(value, Mapping):
        parts = {key: _without_empty(part) for key, part in value.items()}
        return {key: part for key, part in parts.items() if part} or None
    if isinstance(value, list | tuple):
        return [_without_empty(part) for part in value] or None
    return value or None
