"""Recognise an entry that was renamed, and give the commands that rename its instance and volumes."""

import shlex
from collections.abc import Iterable
from typing import Any

from meshctl.topology import Topology
from meshctl.topology.instances import NETWORK_CONFIG, Entry, entries

from .definition import volumes
from .survey import ENTRY, Survey

Json = Any


def former_entry(topology: Topology, entry: Entry, survey: Survey) -> Entry | None:
    """Return the removed entry whose instance has a fixed address of a new entry, if there is one."""
    configured = set(map(str, entries(topology.incus.instances)))
    for name, other in survey.instances.items():
        removed = name not in configured and (other["config"] or {}).get(ENTRY) == name
        if removed and other["project"] == entry.project and _has_address_of(other, entry):
            return Entry(f"{entry.project}/{other['name']}", entry.section)
    return None


def unanswered_former_entry(topology: Topology, entry: Entry, survey: Survey, marked: Iterable[str]) -> str:
    """Return a removed entry whose addresses cannot be compared with the fixed addresses of a new entry, or "".

    `marked` has the names of the instances that were created or changed from an entry.
    """
    if not any(nic.addresses for nic in entry.section.networks.values()):
        return ""
    removed = set(marked) - set(map(str, entries(topology.incus.instances)))
    unanswered = (name for name in sorted(removed) if survey.is_unanswered(name))
    return next((name for name in unanswered if survey.instances[name]["project"] == entry.project), "")


def _has_address_of(instance: Json, entry: Entry) -> bool:
    """Return whether an instance holds a fixed address of an entry. In the LAN, a stopped instance holds none."""
    in_lan = instance["config"].get(NETWORK_CONFIG, "") if instance["status"] == "Running" else ""
    return any(
        str(address) in {device.get("ipv4.address"), device.get("ipv6.address")} or f'"{address}/' in in_lan
        for nic in entry.section.networks.values()
        for address in nic.addresses
        for device in instance["expanded_devices"].values()
        if device.get("network") == nic.network
    )


def rename_advice(topology: Topology, former: Entry, entry: Entry, survey: Survey) -> str:
    """Return the advice for an entry that may be the former one under a new name."""
    project = ["--project", entry.project] if entry.project != "default" else []
    commands = [former.command("stop")] if survey.instances[str(former)]["status"] != "Stopped" else []
    commands += [
        ["incus", "storage", "volume", "rename", old.pool, old.name, new.name, *project]
        for old, new in zip(volumes(topology, former), volumes(topology, entry), strict=True)
        if survey.config_of(old) is not None
    ]
    commands += [entry.command("rename", former.name), [*entry.command("config", "set"), f"{ENTRY}={entry}"]]
    return (
        f"If you renamed {former} to {entry}, run `{' && '.join(map(shlex.join, commands))}` on a host, and then run "
        f"bootstrap. If {entry} is a new instance, choose a different address."
    )
