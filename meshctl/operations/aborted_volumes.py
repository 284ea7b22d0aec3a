"""Recover the file systems of an instance that have become read-only. Incus cannot start or stop it cleanly."""

import json
from pathlib import Path

from meshctl.agent.observer.guests import aborted_volumes
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.services.incus import daemon
from meshctl.services.incus.database import read_inventory
from meshctl.services.parsing import parse_output, parser

_SCRIPT = Path(__file__).with_suffix(".sh").read_text()
_MAPPED = ("rbd", "device", "list", "--format", "json")
_TIMEOUT = 3600.0


async def find_volumes(host: Host, name: str) -> dict[str, str]:
    """Return the mount points of an instance's read-only file systems, each with its RBD image or ""."""
    mountinfo = await host.read("/proc/self/mountinfo") or ""
    if "/storage-pools/" not in mountinfo:
        return {}
    own = (one for one in (await read_inventory(host)).instances if str(one) == name)
    if not (devices := {place: device for one in own for place, device in aborted_volumes(mountinfo, one).items()}):
        return {}
    images = parse_output(host.name, _MAPPED, _images_by_device, (await host.query(_MAPPED)).stdout)
    return {place: images.get(device, "") for place, device in devices.items()}


@parser
def _images_by_device(listing: str) -> dict[str, str]:
    return {one["device"]: f"{one['pool']}/{one['name']}" for one in json.loads(listing)}


async def recover_volumes(host: Host, volumes: dict[str, str]) -> None:
    """Unmount and check the file systems of a stopped instance. Raises HostError if one needs the owner."""
    try:
        for place, image in volumes.items():
            reason = f"{place} has become read-only"
            await host.run(["sh", "-c", _SCRIPT, "sh", place, image], reason=reason, timeout=_TIMEOUT)
    except CommandError as error:
        advice = "Stop any other instance that uses the volume. If it is damaged, roll the instance back to a backup."
        raise HostError(host.name, f"{place} cannot be checked: {error.stderr.strip()}", advice=advice) from error
    finally:
        # Incus would otherwise leave the volume mounted at the next stop, even if the instance moves to another host.
        await daemon.restart(host, reason="Incus still counts a mount that no longer exists")
