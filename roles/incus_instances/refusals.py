"""Refuse the entries that cannot be applied, or that would require rebuilding an instance."""

import os
from collections.abc import Iterator
from typing import Any

from meshctl.agent.instances.capacity import limit_in_bytes
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostsError, RefusedError
from meshctl.services.incus import first_boot
from meshctl.topology.instance_resources import is_local_pool
from meshctl.topology.instances import ROOT, Entry
from meshctl.topology.lint.instances import user_data_fault
from meshctl.topology.named_files import read_user_data, resolve_path
from meshctl.topology.risks import REPEATED_FIRST_BOOT

from .changes import edited
from .definition import iso_volume
from .differences import Difference, differences
from .renaming import former_entry, rename_advice
from .small_disks import DEFAULT_SIZE
from .survey import Survey, current_settings

Json = Any
Reasons = Iterator[tuple[str, str]]


def refuse(cluster: Cluster, configured: list[Entry], survey: Survey) -> None:
    """Raise RefusedError, or HostsError for several, unless all entries can be applied."""
    reasons = (one for entry in configured for one in _reasons(cluster, entry, survey))
    if errors := [RefusedError(cluster.leader.name, what, advice=advice) for what, advice in reasons]:
        raise errors[0] if len(errors) == 1 else HostsError(errors)


def _reasons(cluster: Cluster, entry: Entry, survey: Survey) -> Reasons:
    if survey.is_unanswered(str(entry)):  # Nothing is known about the instance, and nothing is applied to it.
        return
    instance = survey.instances.get(str(entry))
    yield from _user_data(cluster, entry, exists=instance is not None)
    if instance is None and (former := former_entry(cluster.topology, entry, survey)):
        what = f"the new entry {entry} has the address of {former}, whose entry was removed"
        yield what, rename_advice(cluster.topology, former, entry, survey)
        return
    yield from _missing_iso(cluster, entry, survey)
    yield from _taken_addresses(entry, survey)
    if instance is None:
        if not (entry.section.image or entry.section.iso):
            yield (
                f"the instance {entry} does not exist, and its entry has no image",
                "Set `image`. To restore or import the instance instead, first run bootstrap with --skip-instances.",
            )
    elif instance["type"] != entry.section.type:
        yield (
            f"the instance {entry} is a {instance['type']}, and meshctl does not rebuild instances",
            f"Set `type: {instance['type']}`, or give the entry a different name.",
        )
    else:
        found = differences(cluster, entry, survey)
        yield from _repeated_first_boot(cluster, entry, survey, found)
        for one in found:
            yield from _disk_change(cluster, entry, instance, one)


def _repeated_first_boot(cluster: Cluster, entry: Entry, survey: Survey, found: list[Difference]) -> Reasons:
    changes = {one.key: one.wanted for one in found if not one.volume}
    if changes and REPEATED_FIRST_BOOT not in cluster.topology.accept:
        instance = survey.instances[str(entry)]
        after = first_boot.expanded(edited(instance, changes, entry, survey), entry.project, survey.profiles)
        if cause := first_boot.cause(instance, after):
            yield first_boot.refusal(str(entry), cause), first_boot.advice(cluster.topology)


def _user_data(cluster: Cluster, entry: Entry, *, exists: bool) -> Reasons:
    file, text = entry.section.cloud_init_file, read_user_data(cluster.topology, entry)
    if text is not None and (fault := user_data_fault(text)):
        yield f"{file}: {fault}", "Fix the file."
    if file and text is None and not exists:
        yield (
            f"{file} is missing or not UTF-8, and {entry} needs it",
            f"Copy the file next to {cluster.topology.source}.",
        )


def _missing_iso(cluster: Cluster, entry: Entry, survey: Survey) -> Reasons:
    volume, file = iso_volume(cluster.topology, entry), resolve_path(cluster.topology, entry.section.iso or "")
    if volume and survey.config_of(volume) is None and not (os.access(file, os.R_OK) and file.is_file()):
        yield (
            f"{file} cannot be read, and {entry} needs it",
            "Copy the file there, or delete `iso` after the installation.",
        )


def _taken_addresses(entry: Entry, survey: Survey) -> Reasons:
    """Yield the fixed addresses that OVN has assigned to other instances. Incus checks only for fixed duplicates."""
    wanted = {(nic.network, str(one)) for nic in entry.section.networks.values() for one in nic.addresses}
    for name, other in survey.instances.items():
        if name == str(entry) or other["project"] != entry.project or other["status"] != "Running":
            continue
        for nic, device in other["expanded_devices"].items():
            for address in other["config"].get(f"volatile.{nic}.last_state.ip_addresses", "").split(","):
                if (device.get("network"), address) in wanted:
                    yield f"{entry} cannot have {address}, because {name} uses it", "Choose a different address."


def _disk_change(cluster: Cluster, entry: Entry, instance: Json, change: Difference) -> Reasons:
    disk, _, option = change.key.partition(":")
    if disk not in entry.section.disks:
        return
    if option == "pool" and change.current:
        yield (
            f"the disk {disk} of {entry} is on the pool {change.current}, and meshctl does not move its data",
            f"Set `pool: {change.current}` for the disk, or move it with Incus first.",
        )
    elif option == "source" and change.current:
        yield f"the device {disk} of {entry} is already {change.current}", "Give the disk a different name."
    elif option == "size":
        is_local = disk == ROOT and is_local_pool(cluster.topology, current_settings(instance).get("root:pool", ""))
        size = change.current or ("" if is_local else DEFAULT_SIZE)
        if change.wanted and limit_in_bytes(change.wanted, 0) < limit_in_bytes(size, 0):
            yield f"the disk {disk} of {entry} would shrink to {change.wanted}", f"Set its size to at least {size}."
