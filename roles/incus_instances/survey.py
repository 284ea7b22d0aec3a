"""Read the instances, profiles and custom volumes of all projects."""

import asyncio
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from meshctl.agent import database
from meshctl.agent.instances import marks
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import select
from meshctl.services.incus.unanswered import is_unanswered
from meshctl.topology.instances import Entry

from .definition import PROFILES, Settings, Volume, flatten

Json = Any
LISTING = "/1.0/instances?recursion=1&all-projects=true"
PROFILE_LISTING = "/1.0/profiles?recursion=1&all-projects=true"

ENTRY = marks.ENTRY
"""The key with the name of the instance's entry. It differs from the name of a copy or of a renamed instance."""
KEYS = "user.meshctl.keys"
"""The key that lists the settings which came from the topology, so that deleted settings can be unset."""
IMAGE = "user.meshctl.image"
"""The key with the configured name of the image from which the instance was created."""


@dataclass(frozen=True, slots=True)
class Survey:
    """The existing objects, in the format of the Incus API."""

    instances: Mapping[str, Json]
    """The instances by NAME, or by PROJECT/NAME outside the default project."""
    profiles: Mapping[tuple[str, str], Json]
    volumes: Mapping[tuple[str, str, str], Settings]

    def is_unanswered(self, name: str) -> bool:
        """Return whether an instance exists, but its settings are unknown because its member does not answer."""
        return name in self.instances and is_unanswered(self.instances[name])

    def config_of(self, volume: Volume) -> Settings | None:
        """Return the size and the snapshot options that a volume has, or None if it does not exist."""
        return self.volumes.get((volume.project, volume.pool, volume.name))

    def with_stopped(self, entry: Entry) -> "Survey":
        """Return the survey as it is after an instance has stopped."""
        stopped = {**self.instances[str(entry)], "status": "Stopped"}
        return replace(self, instances={**self.instances, str(entry): stopped})

    def inherited_devices(self, entry: Entry, profiles: Iterable[str]) -> Json:
        """Return the devices that an instance gets from these profiles."""
        found = (self.profiles.get((entry.project, name), {}).get("devices") or {} for name in profiles)
        return {name: device for devices in found for name, device in devices.items()}


async def read_survey(host: Host) -> Survey:
    """Read all objects that the entries may refer to."""
    instances, profiles, rows = await asyncio.gather(
        read_instances(host),
        incusapi.read(host, PROFILE_LISTING, lambda data: {(one["project"], one["name"]): one for one in data}),
        select(host, database.CUSTOM_VOLUMES),
    )
    volumes: dict[tuple[str, str, str], Settings] = {}
    for project, pool, name, key, value in rows:
        volumes.setdefault((project, pool, name), {}).update({key: value} if key else {})
    return Survey(instances, profiles, volumes)


async def read_instances(host: Host) -> dict[str, Json]:
    """Return the instances of all projects. Those on an offline member have the status Error and no settings."""
    return await incusapi.read(
        host, LISTING, lambda data: {f"{one['project']}/{one['name']}".removeprefix("default/"): one for one in data}
    )


async def marked_instances(host: Host) -> list[str]:
    """Return the names of the instances that were created or changed from an entry."""
    return [name for (name,) in await select(host, database.MARKED_INSTANCES)]


def current_settings(instance: Json) -> Settings:
    """Return an instance's own options, its profiles, and its devices including those of the profiles."""
    profiles = {PROFILES: json.dumps(instance["profiles"] or [])}
    return flatten(instance["config"] or {}, instance.get("expanded_devices") or {}) | profiles
