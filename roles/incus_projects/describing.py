"""Convert Incus projects, profiles and certificates to topology entries."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from meshctl.agent.instances.mobility import SHARES
from meshctl.services.incus import importable
from meshctl.topology.projects import ALLOWANCES, InstanceSection, LimitsSection, ProjectSection
from meshctl.topology.sizes import bytes_of

from . import wanted, zones

Json = Any
Config = Mapping[str, str]
_LISTS = {
    "networks": "restricted.networks.access",
    "uplinks": "restricted.networks.uplinks",
    "groups": "restricted.cluster.groups",
}
_LIMITS = {name: f"limits.{name.replace('_', '-')}" for name in LimitsSection.model_fields}
_SIZE = re.compile(r"[0-9]+([kMGTPE]i?B)?")
_POOL = "limits.disk.pool."
_SHARE_PATH = re.compile(rf"{SHARES}/([a-z][a-z0-9_]{{0,31}})")


def project(config: Config, pools: Iterable[str], profile: Json) -> dict[str, Json]:
    """Return the topology entry for a project, given all Incus `pools` and the project's default `profile`.

    The pool of the root disk is listed first, because bootstrap puts root disks on the first pool.
    """
    first = [one.get("pool") for one in profile["devices"].values() if one.get("path") == "/"]
    every = sorted(pools, key=lambda pool: (pool not in first, pool))
    limited = {pool: config.get(_POOL + pool) for pool in every if config.get(_POOL + pool) != "0"}
    shares = _shares(config)
    allowed = [one for one in ALLOWANCES if config.get(f"restricted.{one}") == "allow"]
    section = {
        "pools": _pools(limited),
        **{
            key: [one.strip() for one in config.get(name, "").split(",") if one.strip()] for key, name in _LISTS.items()
        },
        "shares": shares,
        "limits": _limits(config, limited),
        "instance": _instance(config, profile, limited),
        "allow": [one for one in allowed if not (shares and one == "devices.disk")],
        "images": "" if config.get("features.images") == "true" else "shared",
    }
    return {key: value for key, value in section.items() if value}


def _shares(config: Config) -> list[str]:
    """Return the shares to which a project's disks are limited, or [] if it may use no host path or any other."""
    paths = config.get(wanted.DISK_PATHS, "").split(",")
    names = [found[1] for found in map(_SHARE_PATH.fullmatch, paths) if found]
    return names if config.get(wanted.DISKS) == "allow" and len(names) == len(paths) else []


def _pools(pools: Mapping[str, str | None]) -> Json:
    """Return the `pools` value: a mapping of size limits, or a plain list if no pool has a limit."""
    return (
        {name: size and importable.value_of(size) for name, size in pools.items()}
        if any(pools.values())
        else list(pools)
    )


def unsupported_settings(config: Config) -> list[str]:
    """Return the settings of a project for which the topology has no key."""
    known = {zones.FEATURE, *wanted.settings(ProjectSection(groups=[], shares=_shares(config)), ())}
    return [key for key in importable.user_settings(config) if key not in known and not key.startswith(_POOL)]


def _limits(config: Config, pools: Mapping[str, str | None]) -> dict[str, Json]:
    """Return the project's limits. The total disk limit is omitted if it follows from the pool limits."""
    known = all(_SIZE.fullmatch(size) for size in pools.values() if size)
    usual = wanted.disk(ProjectSection.model_construct(pools=dict(pools))) if known else ""
    configured = {name: config[key] for name, key in _LIMITS.items() if config.get(key)}
    return {name: importable.value_of(value) for name, value in configured.items() if (name, value) != ("disk", usual)}


def _instance(config: Config, profile: Json, pools: Mapping[str, str | None]) -> dict[str, Json]:
    """Return the per-instance limits that differ from meshctl's defaults.

    If the root disk has no size and the first pool's limit is below the default size, that limit is used as the size.
    """
    root: Config = next((one for one in profile["devices"].values() if one.get("path") == "/"), {})
    given = {name: profile["config"].get(f"limits.{name}") for name in wanted.DEFAULTS if config.get(f"limits.{name}")}
    usual, limit = InstanceSection().model_dump(), next(iter(pools.values()), None)
    less = limit if limit and _SIZE.fullmatch(limit) and bytes_of(limit) < bytes_of(usual["disk"]) else None
    configured = {**given, "disk": root.get("size") or less}
    return {
        name: importable.value_of(value) for name, value in configured.items() if value and value != str(usual[name])
    }


def profile(there: Json, usual: Json) -> dict[str, Json]:
    """Return the topology entry for a profile, without default values and secrets."""
    config = {
        key: value
        for key, value in importable.user_settings(there["config"]).items()
        if usual["config"].get(key) != value
    }
    devices = {name: one for name, one in there["devices"].items() if usual["devices"].get(name) != one}
    section = {
        "config": importable.settings(importable.open_settings(config)),
        "devices": {
            name: importable.settings(one) for name, one in devices.items() if one == importable.open_settings(one)
        },
    }
    return {key: value for key, value in section.items() if value}


def certificate(entry: Json) -> dict[str, Json]:
    """Return the topology entry for a trusted certificate, with its projects and type."""
    section = {"certificate": f"{entry['certificate'].strip()}\n"}
    projects = {"projects": entry["projects"] if entry["restricted"] else "all"}
    return (
        section
        | (projects if projects["projects"] else {})
        | ({"type": "metrics"} if entry["type"] == "metrics" else {})
    )
