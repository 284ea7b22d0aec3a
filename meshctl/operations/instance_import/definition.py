"""Derive the Incus instance and volumes from a guest and the operator's choices."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.errors import UsageError
from meshctl.topology.sizes import exact_size

from .guest import BIOS, MIB, SECURE_BOOT, Guest

Devices = Mapping[str, Mapping[str, str]]

NO_NETWORK = "none"
_NAME = re.compile(r"[A-Za-z]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?")


@dataclass(frozen=True, kw_only=True)
class Choices:
    """The command's options. The values 0 and "" select the value of the source."""

    name: str
    pool: str
    project: str = "default"
    networks: tuple[str, ...] = ()
    target: str = ""
    cpus: int = 0
    memory: int = 0
    firmware: str = ""
    new_macs: bool = False

    @property
    def temporary_name(self) -> str:
        """The name of the instance until all its data has arrived."""
        return f"importing-{self.name}"[:63].rstrip("-")


def default_name(text: str) -> str:
    """Derive an instance name from a host name, a display name or a file name.

    >>> default_name("web.example.org"), default_name("Ubuntu 24.04 (copy)")
    ('web', 'Ubuntu-24-04-copy')
    """
    return "-".join(re.findall("[A-Za-z0-9]+", re.split(r"\.[A-Za-z]", text)[0]))


def check_choices(guest: Guest, choices: Choices) -> None:
    """Raise UsageError if the options do not suit the guest."""
    if not _NAME.fullmatch(choices.name):
        advice = "Pass --name with at most 63 letters, digits and hyphens, starting with a letter."
        raise UsageError(f"{choices.name!r} is not a valid instance name", advice=advice)
    if guest.container and choices.firmware:
        raise UsageError("the source is a container, which has no firmware", advice="Omit --firmware.")
    needs_networks = len(guest.nics) > 1 or any(nic.vlans for nic in guest.nics)
    if len(choices.networks) != len(guest.nics) and (choices.networks or needs_networks):
        nics = (" ".join(filter(None, (nic.name, nic.mac, nic.origin and f"on {nic.origin}"))) for nic in guest.nics)
        raise UsageError(
            f"each NIC of the source needs one --network option (NICs: {', '.join(nics) or 'none'})",
            advice=f"Name the networks in that order. `--network {NO_NETWORK}` omits a NIC.",
        )


def volume_sizes(guest: Guest, choices: Choices) -> dict[str, str]:
    """Return the name and size of the custom volume for each disk after the first."""
    return {f"{choices.name}-disk{index}": _size(size) for index, size in enumerate(guest.disks[1:], 1)}


def instance_request(guest: Guest, choices: Choices, profile: Devices) -> dict[str, Any]:
    """Return the request that creates the empty instance. `profile` holds the devices of the default profile."""
    inherits_tpm = any(device["type"] == "tpm" for device in profile.values())
    tpm = {"tpm": {"type": "tpm"}} if guest.tpm and not inherits_tpm else {}
    return {
        "name": choices.temporary_name,
        "type": "container" if guest.container else "virtual-machine",
        "source": {"type": "none"},
        "config": _config(guest, choices),
        "devices": _disks(guest, choices, profile) | _nics(guest, choices, profile) | tpm,
    }


def _size(count: int) -> str:
    """Round a number of bytes up to whole MiB, and write it with a unit."""
    return exact_size(-(-count // MIB) * MIB)


def _config(guest: Guest, choices: Choices) -> dict[str, str]:
    config = dict(guest.options)
    if cpus := choices.cpus or guest.cpus:
        config["limits.cpu"] = str(cpus)
    if memory := choices.memory or guest.memory:
        config["limits.memory"] = _size(memory)
    if firmware := choices.firmware or guest.firmware:
        config["security.csm"] = str(firmware == BIOS).lower()
        config["security.secureboot"] = str(firmware == SECURE_BOOT).lower()
    if guest.windows:
        config["image.os"] = "Windows"  # Incus then runs the clock in local time.
    return config


def _disks(guest: Guest, choices: Choices, profile: Devices) -> dict[str, dict[str, str]]:
    root = next((name for name, device in profile.items() if device.get("path") == "/"), "root")
    disk = {"type": "disk", "pool": choices.pool}
    return {root: {**profile.get(root, {}), **disk, "path": "/", "size": _size(guest.disks[0])}} | {
        f"disk{index}": {**disk, "source": volume} for index, volume in enumerate(volume_sizes(guest, choices), 1)
    }


def _nics(guest: Guest, choices: Choices, profile: Devices) -> dict[str, dict[str, str]]:
    """Return the guest's NICs, and a device of the type `none` for each other NIC of the profile."""
    inherited = {name: device for name, device in profile.items() if device["type"] == "nic"}
    links: list[Mapping[str, str]] = [{"type": "nic", "network": name} for name in choices.networks]
    if guest.nics and not links:
        if not inherited:
            raise UsageError(f"the default profile of {choices.project} has no NIC", advice="Pass --network.")
        links = [inherited[min(inherited)]]
    devices = {name: {"type": "none"} for name in inherited}
    for index, (nic, link) in enumerate(zip(guest.nics, links, strict=True)):
        if link.get("network") != NO_NETWORK:
            address = {"hwaddr": nic.mac} if nic.mac and not choices.new_macs else {}
            devices[f"eth{index}"] = {**link, "name": nic.name, **address}
    return devices
