"""Read the projects, profiles and certificates from Incus in one batch of queries."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.resources import Seen

from . import wanted

Json = Any


@dataclass(frozen=True, slots=True)
class Tenants:
    """All pools, projects, profiles and certificates in Incus, including those that are not in the topology."""

    pools: frozenset[str]
    projects: Mapping[str, Json]
    profiles: Mapping[tuple[str, str], Json]
    """The profiles, keyed by project and name."""
    certificates: tuple[Json, ...]
    config: Mapping[str, str] = field(repr=False)
    """The server configuration, which includes the private key for OVN."""
    version: str
    extensions: frozenset[str] = field(repr=False)
    """The API extensions of the server."""

    def seen(self) -> Seen:
        """Return the projects, profiles and certificates, keyed by their API paths."""
        return {
            **{f"{wanted.PROJECTS}/{name}": one for name, one in self.projects.items()},
            **{f"{wanted.PROFILES}/{name}?project={project}": one for (project, name), one in self.profiles.items()},
            **{f"{wanted.CERTIFICATES}/{one['fingerprint']}": one for one in self.certificates},
        }


async def read_tenants(host: Host) -> Tenants:
    """Read the projects, profiles and certificates. Raises CommandError, CommandTimeout or ParseError."""
    pools, projects, profiles, certificates, server = await asyncio.gather(
        incusapi.read(host, incusapi.POOLS, incusapi.pools),
        incusapi.read(host, f"{wanted.PROJECTS}?recursion=1", _by_name),
        incusapi.read(host, f"{wanted.PROFILES}?recursion=1&all-projects=true", _profiles),
        incusapi.read(host, f"{wanted.CERTIFICATES}?recursion=1", _certificates),
        incusapi.read(host, "/1.0", _server),
    )
    return Tenants(frozenset(pools), projects, profiles, certificates, *server)


def _server(data: Json) -> tuple[dict[str, str], str, frozenset[str]]:
    return incusapi.config(data), data["environment"]["server_version"], frozenset(data["api_extensions"])


def _by_name(data: Json) -> dict[str, Json]:
    return {one["name"]: one for one in data}


def _profiles(data: Json) -> dict[tuple[str, str], Json]:
    return {(one["project"], one["name"]): one for one in data}


def _certificates(data: Json) -> tuple[Json, ...]:
    """Parse the certificates and sort their projects, which Incus lists in creation order."""
    return tuple({**one, "projects": sorted(one["projects"] or ())} for one in data)
