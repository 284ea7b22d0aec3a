"""Create, update, start and stop the instance of one entry."""

import json
import secrets
from collections.abc import Sequence
from typing import Any

from meshctl.agent.instances import marks, moving
from meshctl.agent.instances.conflicts import conflict_of
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import tpm
from meshctl.services.incus.database import read_inventory
from meshctl.services.incus.secret_keys import private
from meshctl.topology.instances import Entry

from . import growth, iso, shared_volumes, small_disks
from .definition import PROFILES, WINDOWS_SIZES, Settings, iso_volume, volumes, wanted_settings
from .differences import Difference, describe, differences
from .generated_disks import MAY_SEED, missing_disks
from .survey import ENTRY, IMAGE, KEYS, Survey

Json = Any
_TIMEOUT = 1800.0
"""The timeout in seconds for a change, which may include downloading and unpacking an image."""
_SHUTDOWN = 300
"""The number of seconds that a guest gets to shut down. It is never killed."""


async def create(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> None:
    """Create an instance and its missing volumes."""
    section, wanted = entry.section, wanted_settings(cluster.topology, entry)
    await _create_volumes(host, cluster, entry, survey)
    records = {ENTRY: str(entry), KEYS: " ".join(sorted(wanted)), IMAGE: section.image or "", **_creation_mark()}
    records |= {MAY_SEED: "true"} if section.is_vm and section.image else {}
    wanted = (WINDOWS_SIZES if section.windows else {}) | wanted
    body = edited({"config": {}, "devices": {}, "profiles": ["default"]}, wanted | records, entry, survey)
    devices = survey.inherited_devices(entry, body["profiles"]) | body["devices"]
    if not section.is_vm and (shrinking := await small_disks.describe_shrinking(host, devices)):
        cluster.progress(f"{entry}: {shrinking}")
    options = [f"--profile={name}" for name in body.pop("profiles")] or ["--no-profiles"]
    target = await shared_volumes.required_host(host, cluster.topology, entry) or section.host
    options += [*(["--vm"] if section.is_vm else []), *([f"--target={target}"] if target else [])]
    argv = [*entry.command("create", "-q", section.image or "--empty"), *options]
    stdin = json.dumps(body, ensure_ascii=False)
    advice = "Check the entry, and that the hosts can get its image. To continue without it, use --skip-instances."
    await _run(host, argv, _creation_reason(entry, wanted), advice, stdin.encode())
    await _add_generated_disks(host, entry)


def _creation_reason(entry: Entry, wanted: Settings) -> str:
    """List the settings of a new instance, which the command does not show because they go by standard input."""
    shown = (f"{key} (not shown)" if private(key, value) else f"{key}={value}" for key, value in wanted.items())
    return f"there is no instance {entry}" + (f"; it gets {', '.join(shown)}" if wanted else "")


async def _add_generated_disks(host: Host, entry: Entry) -> None:
    if not entry.section.is_vm:
        return
    for name, source in (await missing_disks(host, entry)).items():
        argv = [*entry.command("config", "device", "add"), name, "disk", f"source={source}"]
        advice = f'Add a disk with `source: "{source}"` to incus.instances.{entry.key}.devices.'
        await _run(host, argv, f"the image of {entry} needs a disk with {source}", advice)


def _creation_mark() -> Settings:
    return {marks.CREATION: secrets.token_hex(8)}


async def _create_volumes(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> None:
    if (medium := iso_volume(cluster.topology, entry)) and survey.config_of(medium) is None:
        await iso.upload(host, cluster.topology, entry, medium)
    for volume in (one for one in volumes(cluster.topology, entry) if survey.config_of(one) is None):
        config = _creation_mark() | volume.config
        body = {"name": volume.name, "content_type": "block" if entry.section.is_vm else "filesystem", "config": config}
        path = f"/1.0/storage-pools/{volume.pool}/volumes/custom?project={volume.project}"
        await incusapi.change(host, "POST", path, body, reason=f"{entry} has no volume {volume.name}", timeout=_TIMEOUT)


async def update(host: Host, cluster: Cluster, entry: Entry, survey: Survey) -> list[Difference]:
    """Apply the differences that need no restart, and return the others."""
    instance, found = survey.instances[str(entry)], differences(cluster, entry, survey)
    now, later = [one for one in found if not one.needs_restart], [one for one in found if one.needs_restart]
    await _create_volumes(host, cluster, entry, survey)
    wanted, recorded = set(wanted_settings(cluster.topology, entry)), set(instance["config"].get(KEYS, "").split())
    deleted = {one.key for one in later if not one.volume} - wanted
    async with growth.recording(host, entry, instance, now):
        await _change_volumes(host, entry, now)
        if (own := [one for one in now if not one.volume]) or deleted - recorded:
            await _put(host, entry, survey, own, wanted | deleted)
    if instance["status"] == "Stopped":
        await _add_generated_disks(host, entry)
    return later


async def _change_volumes(host: Host, entry: Entry, found: Sequence[Difference]) -> None:
    for one in found:
        if volume := one.volume:
            setting = f"{one.key.partition(':')[2]}={one.wanted}"
            argv = ["incus", "storage", "volume", "set", volume.pool, volume.name, setting]
            await host.run([*argv, "--project", volume.project], reason=f"{entry}: {one}", timeout=_TIMEOUT)


async def _put(host: Host, entry: Entry, survey: Survey, found: Sequence[Difference], keys: set[str]) -> None:
    """Replace the instance's configuration. It is read again, because the survey's volatile keys may be outdated."""
    changes = {one.key: one.wanted for one in found} | {ENTRY: str(entry), KEYS: " ".join(sorted(keys))}
    instance = await incusapi.read(host, entry.path(), dict)
    kept = {key: instance[key] for key in ("architecture", "description", "ephemeral")}
    reason = f"{entry}: {describe(found) or 'record the settings that its next restart removes'}"
    stdin = json.dumps(kept | edited(instance, changes, entry, survey), ensure_ascii=False).encode()
    await _run(host, entry.command("config", "edit"), reason, f"Fix incus.instances.{entry.key}.", stdin)


def edited(instance: Json, changes: Settings, entry: Entry, survey: Survey) -> Json:
    """Return an instance's options, devices and profiles after the changes.

    A device of a profile is copied before it is changed, as `incus config device override` does. So is the TPM of a
    profile that the instance leaves.
    """
    profiles = json.loads(changes[PROFILES]) if PROFILES in changes else instance["profiles"]
    config, devices = dict(instance["config"]), dict(instance["devices"])
    inherited = survey.inherited_devices(entry, profiles)
    for name, device in tpm.devices(instance.get("expanded_devices")).items():
        if name not in inherited:
            devices.setdefault(name, device)
    for key, value in changes.items():
        name, _, option = key.partition(":")
        if option:
            device = devices.get(name) or inherited.get(name, {})
            same_type = changes.get(f"{name}:type", device.get("type")) == device.get("type")
            devices[name] = {**(device if same_type else {"type": changes[f"{name}:type"]}), option: value}
        elif key != PROFILES:
            config[key] = value
    devices = {name: _without_empty(device) for name, device in devices.items() if device.get("type")}
    return {"config": _without_empty(config), "devices": devices, "profiles": profiles}


def _without_empty(settings: Settings) -> Settings:
    return {key: value for key, value in settings.items() if value}


async def start(host: Host, entry: Entry) -> None:
    """Start an instance. Raises HostError with the reason that Incus gives."""
    advice = f"Fix that cause, and then run `{' '.join(entry.command('start'))}` on a host."
    try:
        await _run(host, entry.command("start", "-q"), f"the instance {entry} is not running", advice)
    except HostError as error:
        if "already defined on another NIC" in error.message:
            await require_unique_addresses(host, entry, HostError)
        raise


async def require_unique_addresses(host: Host, entry: Entry, error: type[HostError]) -> None:
    """Raise the error if Incus does not start the instance, because another one has its fixed address."""
    if conflict := conflict_of(str(entry), await read_inventory(host)):
        advice = f"On a host, run `{conflict.command}`. Then run the same meshctl command again."
        raise error(host.name, f"{entry} cannot start, because {conflict.reason}", advice=advice)


async def stop(host: Host, entry: Entry, instance: Json, reason: str) -> None:
    """Shut an instance down cleanly. Raises HostError for an ephemeral instance, which Incus would delete."""
    advice = f"To cut its power, run `{' '.join(entry.command('stop', '--force'))}` on a host."
    if instance["ephemeral"]:
        raise HostError(host.name, f"{entry} is ephemeral, so stopping it would delete it", advice=advice)
    await _run(host, entry.command("stop", "-q", f"--timeout={host.patience(_SHUTDOWN)}"), reason, advice)


async def _run(host: Host, argv: list[str], reason: str, advice: str, stdin: bytes | None = None) -> None:
    try:
        await host.run(argv, reason=reason, stdin=stdin, timeout=_TIMEOUT)
    except CommandError as error:
        raise HostError(host.name, f"`{' '.join(argv)}` failed: {moving.brief(error.stderr)}", advice=advice) from error
