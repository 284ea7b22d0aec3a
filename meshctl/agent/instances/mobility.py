"""Decide whether an instance can move to another host, and whether it can move while running."""

import shlex
from collections.abc import Mapping
from urllib.parse import quote

from .inventory import DISK, NIC, NONE, TPM, TRUE, Device, Instance, Inventory

STOP_MODES = frozenset({"stop", "stateful-stop", "force-stop"})
"""The values of `cluster.evacuate` with which an instance stays on its host."""

GENERATED = frozenset({"cloud-init:config", "agent:config"})
SHARES = "/mnt/meshctl"
"""The directory in which all hosts have the shares of a NAS."""


def mode(one: Instance) -> str:
    """Return the instance's `cluster.evacuate`."""
    return one.config.get("cluster.evacuate") or "auto"


def bound_because(one: Instance, found: Inventory) -> str:
    """Return why an instance cannot leave its host under the evacuation rules of Incus, or "" if it can."""
    if (shared := found.shared_volumes.get(one.id)) and mode(one) not in STOP_MODES:
        return f"it shares the RBD volume {shared} with another instance"
    return _own_obstacle(one, found)


def _own_obstacle(one: Instance, found: Inventory) -> str:
    if mode(one) in STOP_MODES:
        return f"it has cluster.evacuate={mode(one)}"
    if one.ephemeral:
        return "it is ephemeral, so Incus deletes it when it stops"
    bound = [name for name, device in one.devices.items() if not _portable(device, found)]
    return f"its device {bound[0]} belongs to this host" if bound and mode(one) == "auto" else ""


def _portable(device: Device, found: Inventory) -> bool:
    settings = device.settings
    if device.kind == DISK:
        return (
            settings.get("path") == "/"
            or found.on_ceph(settings.get("pool", ""))
            or settings.get("source") in GENERATED
            or bool(share_of(settings))
        )
    return "network" in settings if device.kind == NIC else device.kind in {NONE, TPM}


def share_of(device: Mapping[str, str]) -> str:
    """Return the name of the share on which a disk's folder lies, or ""."""
    before, _, path = device.get("source", "").partition(f"{SHARES}/")
    return "" if before else path.partition("/")[0]


def second_writer(one: Instance) -> str:
    """Return why healing could give a share two writers, or "". Fencing does not keep a host from its NAS."""
    disks = (device.settings for device in one.devices.values() if mode(one) == "auto")
    written = [share_of(disk) for disk in disks if share_of(disk) and disk.get("readonly", "").lower() not in TRUE]
    return f"it writes to the share {written[0]}, and lacks cluster.evacuate=migrate" if written else ""


def backup_obstacle(one: Instance) -> str:
    """Return a message with a fix if a backup record prevents moving the instance, and otherwise ""."""
    if not one.backup:
        return ""
    path = one.path(f"/backups/{quote(one.backup.partition('/')[2], safe='')}")
    command = shlex.join(["incus", "query", "-X", "DELETE", path])
    return f"Incus cannot move an instance that has a backup record; `{command}` deletes the backup"


def is_on_ceph(one: Instance, found: Inventory) -> bool:
    """Return whether all disks of an instance are on Ceph, so that it can outlive its host."""
    return all(found.on_ceph(device.settings["pool"]) for device in one.devices.values() if "pool" in device.settings)


def heals(one: Instance, found: Inventory) -> bool:
    """Return whether automatic failover (healing) would restart the instance on another host."""
    return one.running and not waits_for_host_because(one, found)


def waits_for_host_because(one: Instance, found: Inventory) -> str:
    """Return why healing would leave an instance on its lost host, or "". Those that share volumes move together."""
    for other in found.with_companions(one):
        obstacle = _own_obstacle(other, found) or second_writer(other)
        if not is_on_ceph(other, found):
            obstacle = "it has a disk on a local pool"
        if obstacle:
            return obstacle if other is one else f"it shares an RBD volume with {other}, which cannot move"
    return ""


def restarts_because(one: Instance, found: Inventory) -> str:
    """Return why an instance must be stopped before it is migrated, or "" if it can migrate live."""
    if not one.is_vm:
        return "it is a container"
    if mode(one) == "migrate":
        return "it has cluster.evacuate=migrate"
    if not one.enabled("migration.stateful"):
        return "migration.stateful is off"
    asked = mode(one) == "live-migrate"
    return "" if asked or found.on_ceph(one.root_pool) else f"its disk is on the local pool {one.root_pool}"
