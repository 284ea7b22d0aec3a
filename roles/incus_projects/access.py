"""Build the table of access rights and the authorization scriptlet that Incus evaluates.

The scriptlet closes two gaps in the default access control of Incus. First, a client that is restricted to some
projects can still list all other certificates, their projects, and the addresses of all networks. Second, every OpenID
Connect user is an administrator.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from meshctl.topology import Topology
from meshctl.topology.acls import split_list
from meshctl.topology.projects import UserSection

from . import wanted

Json = Any
HEADER = "# Who may do what, by fingerprint or name. meshctl writes it from its topology and overwrites changes.\n"
TLS, OIDC = "tls", "oidc"
STRANGER = "meshctl: not a user"
"""A name that no user of a topology can have."""

_FUNCTION = Path(__file__).with_name("authorize.star").read_text()
_SHARED = {
    "features.images": ("image", "image_alias"),
    "features.profiles": ("profile",),
    "features.storage.volumes": ("storage_volume",),
    "features.storage.buckets": ("storage_bucket",),
}
"""The object types that a project shares with the project `default` when the given feature is disabled."""

Projects = Mapping[str, Mapping[str, str]]
"""The settings of all projects, keyed by project name."""


@dataclass(frozen=True, slots=True)
class Rights:
    """The access rights of one certificate or user."""

    name: str
    everything: bool = False
    use: tuple[str, ...] = ()
    view: tuple[str, ...] = ()
    protocol: str = TLS
    is_listed: bool = True
    """Whether the topology has the client. Otherwise the rights are a copy of those in Incus' trust store."""


Table = Mapping[str, Rights]
"""The access rights, keyed by certificate fingerprint or user name."""


def table(topology: Topology, trusted: Iterable[Json]) -> Table:
    """Return the rights of all trusted clients and users. Clients not in the topology keep their current rights."""
    incus = topology.incus
    rows = {one["fingerprint"]: _trusted(topology, one) for one in trusted if one["type"] in {"client", "metrics"}}
    rows |= {one.fingerprint: _listed(name, one, TLS) for name, one in incus.certificates.items() if one.der}
    rows |= {name: _listed(name, one, OIDC) for name, one in incus.users.items()}
    return dict(sorted(rows.items(), key=lambda row: (row[1].name, row[0])))


def _trusted(topology: Topology, entry: Json) -> Rights:
    """Return the rights in the trust store. A certificate whose file is missing on this machine keeps its `view`."""
    rights = Rights(entry["name"], not entry["restricted"], tuple(entry["projects"] or ()), is_listed=False)
    section = topology.incus.certificates.get(entry["name"])
    if section and not section.der and entry.get("description") == wanted.BY_MESHCTL:
        return replace(rights, view=tuple(section.view), is_listed=True)
    return rights


def _listed(name: str, section: UserSection, protocol: str) -> Rights:
    everything = section.projects == "all"
    use = () if everything else tuple(sorted(section.projects))
    return Rights(name, everything, use, tuple(section.view), protocol)


def scriptlet(rows: Table, projects: Projects) -> str:
    """Return the text of the scriptlet: the tables of clients and projects, and the functions that evaluate them."""
    tables = {
        "MAY": {who: _client_row(may) for who, may in rows.items() if may.is_listed},
        "UNLISTED": {who: _client_row(may) for who, may in rows.items() if not may.is_listed},
        "PROJECTS": {name: _project_row(projects[name]) for name in sorted(projects)},
    }
    return HEADER + "".join(_dictionary(name, entries) for name, entries in tables.items()) + _FUNCTION


def _dictionary(name: str, entries: Mapping[str, str]) -> str:
    lines = "".join(f"    {_quoted(key)}: {row},\n" for key, row in entries.items())
    return f"{name} = {{\n{lines}}}\n\n"


def _quoted(value: object) -> str:
    """Return a string or a list as a Starlark literal. Starlark rejects JSON's escapes for characters beyond U+FFFF."""
    return json.dumps(value, ensure_ascii=False)


def _client_row(may: Rights) -> str:
    fields = {"protocol": may.protocol, "use": may.use, "view": may.view}
    others = "".join(f', "{key}": {_quoted(value)}' for key, value in fields.items())
    return f'{{"name": {_quoted(may.name)}, "all": {may.everything}{others}}}'


def _project_row(config: Mapping[str, str]) -> str:
    """Return the networks and the object types of the project `default` that a project with these settings uses."""
    shared = [kind for feature, kinds in _SHARED.items() if config.get(feature) != "true" for kind in kinds]
    networks = []
    if config.get("features.networks") != "true":
        networks = split_list(config.get("restricted.networks.access"))
        if config.get("restricted") != "true":
            shared.append("network")
    return _quoted({"networks": sorted(networks), "shared": sorted(shared)})


def cases(rows: Table, projects: Iterable[str]) -> Iterator[tuple[str, str, str, str, bool]]:
    """Yield test cases for the scriptlet as (protocol, user, object, entitlement, whether it must be allowed)."""
    everywhere = sorted({*projects, wanted.DEFAULT})
    yield OIDC, STRANGER, "server:incus", "can_view", False
    yield TLS, STRANGER, "project:default", "can_view", False
    for who, may in rows.items():
        yield OIDC if may.protocol == TLS else TLS, who, "server:incus", "can_edit", False
        yield may.protocol, who, "server:incus", "can_edit", may.everything
        yield may.protocol, who, "certificate:of-somebody-else", "can_view", may.everything
        for project in everywhere:
            used, seen = may.everything or project in may.use, project in may.view
            yield may.protocol, who, f"instance:{project}/x", "can_exec", used
            yield may.protocol, who, f"instance:{project}/x", "can_view", used or seen
            yield may.protocol, who, f"project:{project}", "can_create_instances", used
            yield may.protocol, who, f"project:{project}", "can_edit", may.everything


def faults(text: str, rows: Table, projects: Iterable[str]) -> list[str]:
    """Return the test cases that the scriptlet fails.

    The scriptlet is run locally with `exec`, because its Starlark code is also valid Python.
    """
    scope: dict[str, Any] = {}
    exec(text, scope)  # noqa: S102  (the role's own file, and strings in quotes)
    return [
        f"{who}: {entitlement} on {thing} is {'refused' if allowed else 'allowed'}"
        for protocol, who, thing, entitlement, allowed in cases(rows, projects)
        if scope["authorize"](SimpleNamespace(Username=who, Protocol=protocol), thing, entitlement) is not allowed
    ]
