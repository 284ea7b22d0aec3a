"""Check that the cluster can take an import, and describe the job for the receiver. Nothing is changed."""

import asyncio
import re
import shlex
from collections.abc import Collection, Mapping
from typing import Any
from urllib.parse import urlencode

from meshctl.agent import database
from meshctl.errors import RefusedError, UsageError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import select

from .definition import NO_NETWORK, Choices, instance_request, volume_sizes
from .guest import Guest
from .receiver import Job


async def plan_import(host: Host, guest: Guest, choices: Choices) -> Job:
    """Return the job. Raise UsageError for an unknown object, and RefusedError for a name or address in use."""
    projects, pools = await asyncio.gather(
        incusapi.read(host, "/1.0/projects?recursion=1", _configs), incusapi.read(host, incusapi.POOLS, incusapi.pools)
    )
    _require("project", choices.project, projects)
    _require("Ceph storage pool", choices.pool, [name for name, pool in pools.items() if pool.kind == "ceph"])
    scope = urlencode({"project": choices.project})
    profile, networks, instances, volumes, addresses = await asyncio.gather(
        incusapi.read(host, f"{incusapi.DEFAULT_PROFILE}?{scope}", incusapi.devices),
        incusapi.read(host, f"{incusapi.NETWORKS}&{scope}", incusapi.networks),
        incusapi.read(host, f"/1.0/instances?{scope}", _names),
        incusapi.read(host, f"/1.0/storage-pools/{choices.pool}/volumes/custom?{scope}", _names),
        select(host, database.MAC_ADDRESSES),
    )
    for network in choices.networks:
        _require("network", network, [*networks, NO_NETWORK])
    request, sizes = instance_request(guest, choices, profile), volume_sizes(guest, choices)
    _refuse_names(host, choices, instances, [name for name in sizes if name in volumes])
    _refuse_addresses(host, request, dict(addresses))
    if guest.tpm and await incusapi.read(host, "/1.0", _rejects_migratable_tpm):
        request["config"]["migration.stateful"] = "false"
    return Job(
        name=choices.name,
        project=choices.project,
        target=choices.target,
        pool=choices.pool,
        pool_config=dict(pools[choices.pool].config),
        instance=request,
        volumes=sizes,
        images=_rbd_images(guest, choices, projects[choices.project]),
        excluded=list(guest.excluded),
    )


def import_notes(guest: Guest, job: Job) -> tuple[str, ...]:
    """Return the notes about the source, and about the changes that this cluster requires."""
    if job.instance["config"].get("migration.stateful") != "false":
        return guest.notes
    note = "live migration is off, because this version of Incus rejects it with a TPM; Incus 7.0.1 allows both"
    return (*guest.notes, note)


def _rejects_migratable_tpm(server: Any) -> bool:
    """Return whether this version of Incus refuses to start a machine with a TPM and `migration.stateful`."""
    version = tuple(map(int, re.findall("[0-9]+", server["environment"]["server_version"])))
    return (6, 0, 6) <= version < (6, 1) or (6, 20) <= version < (7, 0, 1)


def _configs(data: Any) -> dict[str, dict[str, str]]:
    return {entry["name"]: entry["config"] or {} for entry in data}


def _names(data: Any) -> set[str]:
    return {path.partition("?")[0].rpartition("/")[2] for path in data}


def _require(kind: str, name: str, known: Collection[str]) -> None:
    if name not in known:
        advice = f"Choose one of these: {', '.join(known)}." if known else "Run `meshctl bootstrap` first."
        raise UsageError(f"Incus has no {kind} called {name!r}", advice=advice)


def _refuse_names(host: Host, choices: Choices, instances: Collection[str], volumes: list[str]) -> None:
    """Refuse names that are in use. `volumes` lists the existing volumes whose names the import needs."""
    incus = f"incus --project {shlex.quote(choices.project)}"
    if choices.name in instances:
        advice = "Choose a different name with --name."
        raise RefusedError(host.name, f"the instance {choices.name} already exists", advice=advice)
    if choices.temporary_name in instances:
        raise RefusedError(
            host.name,
            f"another import of {choices.name} is running or is being cleaned up",
            advice=f"Wait for it. If its host has crashed, run `{incus} delete {choices.temporary_name}`.",
        )
    if volumes:
        raise RefusedError(
            host.name,
            f"the volume {volumes[0]} already exists",
            advice="Choose a different name with --name. If the volume is left from an earlier import, run "
            f"`{incus} storage volume delete {choices.pool} {volumes[0]}`.",
        )


def _refuse_addresses(host: Host, request: Mapping[str, Any], owners: Mapping[str, str]) -> None:
    for device in request["devices"].values():
        if owner := owners.get(device.get("hwaddr")):
            raise RefusedError(
                host.name,
                f"the instance {owner.removeprefix('default/')} already has the MAC address {device['hwaddr']}",
                advice="To import a second copy of a guest, pass --new-macs.",
            )


def _rbd_images(guest: Guest, choices: Choices, project: Mapping[str, str]) -> list[str]:
    """Return the name that Incus gives to the RBD image of each disk."""
    instance = ("" if choices.project == "default" else f"{choices.project}_") + choices.temporary_name
    if guest.container:
        return [f"container_{instance}"]
    separate = project.get("features.storage.volumes", "").lower() in {"true", "1", "yes", "on"}
    owner = choices.project if separate else "default"
    return [
        f"virtual-machine_{instance}.block",
        *(f"custom_{owner}_{one}.block" for one in volume_sizes(guest, choices)),
    ]
