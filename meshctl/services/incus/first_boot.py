"""Foresee the changes after which cloud-init repeats the first boot of an instance.

Incus gives an instance a new ID when cloud-init's data or the names of the interfaces change (`needsNewInstanceID` in
driver_common.go). cloud-init then runs the user data again, and replaces the SSH host keys.
"""

from collections.abc import Mapping
from typing import Any

from meshctl.agent.instances import marks
from meshctl.topology import Topology
from meshctl.topology.risks import REPEATED_FIRST_BOOT

Json = Any
Profiles = Mapping[tuple[str, str], Json]
"""The profiles, keyed by project and name."""

DATA_KEYS = tuple(
    f"{prefix}.{name}" for prefix in ("cloud-init", "user") for name in ("user-data", "vendor-data", "network-config")
)
_SEED_DISK = "cloud-init:config"
"""The source of a disk that gives cloud-init the instance's name as its ID, which no edit changes."""


def expanded(instance: Json, project: str, profiles: Profiles) -> Json:
    """Return the `config` and the `devices` that an instance has together with these profiles."""
    sources = [*(profiles.get((project, name), {}) for name in instance["profiles"] or ()), instance]
    return {
        part: {key: value for source in sources for key, value in (source.get(part) or {}).items()}
        for part in ("config", "devices")
    }


def changed_inputs(before: Json, after: Json) -> list[str]:
    """Name what differs for cloud-init between two sets of `config` and `devices`."""
    changed = [key for key in DATA_KEYS if before["config"].get(key, "") != after["config"].get(key, "")]
    if _interface_names(before) != _interface_names(after):
        changed.append("its set of interfaces")
    return changed


def _interface_names(settings: Json) -> set[str]:
    """Return the names that Incus compares. It takes "" for an interface whose name it has chosen itself."""
    nics = ((name, device) for name, device in settings["devices"].items() if device.get("type") == "nic")
    return {nic.get("name") or ("" if settings["config"].get(f"volatile.{name}.name") else name) for name, nic in nics}


def cause(instance: Json, after: Json) -> str:
    """Name the changes that would repeat the first boot of an instance, or return "" if it would not be repeated."""
    before = {"config": instance["expanded_config"], "devices": instance["expanded_devices"]}
    has_booted = instance["status"] != "Stopped" or marks.POWER in before["config"]
    has_fixed_id = any(device.get("source") == _SEED_DISK for device in before["devices"].values())
    if has_booted and not has_fixed_id and (_uses_cloud_init(before["config"]) or _uses_cloud_init(after["config"])):
        return " and ".join(changed_inputs(before, after))
    return ""


def _uses_cloud_init(config: Mapping[str, str]) -> bool:
    return config.get("image.variant") == "cloud" or any(config.get(key) for key in DATA_KEYS)


def refusal(instance: str, changes: str) -> str:
    """Return the message that refuses an edit."""
    return f"a change of {changes} would make cloud-init repeat the first boot of {instance}"


def advice(topology: Topology) -> str:
    """Return the effect of a repeated first boot, and the two ways out."""
    return (
        "The guest would run its user data again, and get new SSH host keys. Undo the edit, or add "
        f"`{REPEATED_FIRST_BOOT}` to the list `accept` in {topology.source} until the guest has restarted."
    )
