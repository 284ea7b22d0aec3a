"""Find the disks with Incus' agent or with cloud-init's data that the image of a virtual machine needs."""

from typing import Any

from meshctl.agent.instances.inventory import TRUE
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.topology.instances import NETWORK_CONFIG, USER_DATA, Entry

MAY_SEED = "user.meshctl.seed"
"""Marks a machine that may get cloud-init's disk. In older and imported ones, cloud-init would overwrite settings."""


async def missing_disks(host: Host, entry: Entry) -> dict[str, str]:
    """Return the source of each missing disk, by the name of its device."""
    # The query fails in a dry run, which has not created the instance.
    agent = await host.query([*entry.command("config", "get"), "image.requirements.cdrom_agent"], ok=(0, 1))
    marked = await host.query([*entry.command("config", "get"), MAY_SEED], ok=(0, 1))
    needed = {"agent": "agent:config"} if agent.stdout.strip().lower() in TRUE else {}
    if not (needed or marked.stdout.strip()):
        return {}
    instance: dict[str, Any] = await incusapi.read(host, entry.path(), dict)
    if await _needs_seed(host, entry, instance["expanded_config"]):
        needed["seed"] = "cloud-init:config"
    present = {device.get("source") for device in instance["expanded_devices"].values()}
    return {name: source for name, source in needed.items() if source not in present}


async def _needs_seed(host: Host, entry: Entry, config: dict[str, str]) -> bool:
    """Return whether only a disk can give cloud-init its data for the first boot.

    The templates of an image are better, because the disk's instance ID stays the same when the data changes.
    """
    if MAY_SEED not in config or "volatile.last_state.power" in config:
        return False
    if config.get("image.requirements.cdrom_cloud_init", "").lower() in TRUE:
        return True
    if not config.keys() & {USER_DATA, NETWORK_CONFIG}:
        return False
    templates = await incusapi.read(host, entry.path("/metadata"), lambda metadata: list(metadata["templates"] or ()))
    return not any(path.endswith("/user-data") for path in templates)
