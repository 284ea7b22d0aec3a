"""Describe instances and snapshots as the API of Incus does, but from its database.

The API forwards each request for an instance, and for the snapshots of a volume that the instance uses, to the
instance's member. Their disks on Ceph can still be read when that member is lost.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from meshctl.agent import database
from meshctl.agent.instances.marks import POWER
from meshctl.host.base import Host
from meshctl.services.incus.database import select

_ARCHITECTURES = {
    1: "i686",
    2: "x86_64",
    3: "armv7l",
    4: "aarch64",
    7: "ppc64le",
    8: "s390x",
    12: "riscv64",
    13: "armv6l",
    14: "armv8l",
    15: "loongarch64",
}
"""The names of the architectures in the database (shared/osarch/architectures.go)."""
_NEVER = "0001-01-01T00:00:00Z"
_STOPPED = {"status": "Stopped", "status_code": 102}

Body = Mapping[str, Any]


async def stopped_instance(host: Host, project: str, placeholder: Body) -> Body:
    """Return the description of an instance that is recorded as stopped, and the placeholder of any other.

    One that may still run cannot be frozen, and a snapshot of its disk could take the disk's lock from it.
    """
    instance = database.object_id(project, placeholder["name"])
    rows = await select(host, database.describe_instance(instance))
    if not rows:  # The instance has been deleted meanwhile.
        return placeholder
    architecture, ephemeral, stateful, description, created, used, config, devices = rows[0]
    own = _settings(config, devices)
    if own["config"].get(POWER) == "RUNNING":
        return placeholder
    profiles = await select(host, database.describe_profiles(instance))
    return {
        **placeholder,
        **_STOPPED,
        **own,
        **_expanded([*(_settings(*row[1:]) for row in profiles), own]),
        "profiles": [row[0] for row in profiles],
        "architecture": _ARCHITECTURES.get(architecture, ""),
        "ephemeral": bool(ephemeral),
        "stateful": bool(stateful),
        "description": description,
        "created_at": created,
        "last_used_at": used or _NEVER,
    }


async def snapshots(host: Host, project: str, name: str, pool: str) -> list[Body]:
    """Return the snapshots of an instance or, with a pool, of a custom volume, oldest first."""
    statement = database.describe_snapshots("volume" if pool else "instance", database.object_id(project, name, pool))
    return [
        {
            "name": snapshot,
            "description": description,
            "created_at": created,
            "expires_at": expires or _NEVER,
            "stateful": bool(stateful),
            **_settings(config, devices),
        }
        for snapshot, description, created, expires, stateful, config, devices in await select(host, statement)
    ]


def _settings(config: str, devices: str) -> Body:
    named = {
        name: settings | {"type": database.DEVICE_TYPES[kind]} for name, (kind, settings) in json.loads(devices).items()
    }
    return {"config": json.loads(config), "devices": named}


def _expanded(layers: Sequence[Body]) -> Body:
    """Apply the profiles in their order, and then the instance. A device replaces all of an earlier one of its name."""
    config: dict[str, str] = {}
    devices: dict[str, Body] = {}
    for layer in layers:
        config |= layer["config"]
        devices |= layer["devices"]
    return {"expanded_config": config, "expanded_devices": devices}
