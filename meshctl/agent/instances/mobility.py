"""Decide whether an instance can move to another host, and whether it can move while running."""

from .inventory import DISK, NIC, NONE, TPM, Device, Instance, Inventory

STOP_MODES = frozenset({"stop", "stateful-stop", "force-stop"})
"""The values of `cluster.evacuate` with which an instance stays on its host."""

_GENERATED = frozenset({"cloud-init:config", "agent:config"})


def mode(one: Instance) -> str:
    """Return the instance's `cluster.evacuate`."""
    return one.config.get("cluster.evacuate") or "auto"


def bound_because(one: Instance, found: Inventory) -> str:
    """Return why an instance cannot leave its host under the evacuation rules of Incus, or "" if it can."""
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
            or settings.get("source") in _GENERATED
        )
    return "network" in settings if device.kind == NIC else device.kind in {NONE, TPM}


def backup_obstacle(one: Instance) -> str:
    """Return a message with a fix if a backup record prevents moving the instance, and otherwise ""."""
    if not one.backup:
        return ""
    path = one.path(f"/backups/{one.backup.partition('/')[2]}")
    return (
        f"Incus cannot move an instance that has a backup record; `incus query -X DELETE '{path}'` deletes the backup"
    )


def is_on_ceph(one: Instance, found: Inventory) -> bool:
    """Return whether all disks of an instance are on Ceph, so that it can outlive its host."""
    return all(found.on_ceph(device.settings["pool"]) for device in one.devices.values() if "pool" in device.settings)


def heals(one: Instance, found: Inventory) -> bool:
    """Return whether automatic failover (healing) would restart the instance on another host."""
    return one.running and is_on_ceph(one, found) and not bound_because(one, found)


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
