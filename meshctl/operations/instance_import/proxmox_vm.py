"""Read a vzdump backup of a virtual machine."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from . import vma
from .files import decompressed
from .guest import BIOS, MIB, SECURE_BOOT, UEFI, Block, Guest, Nic, Progress, SourceError, number
from .proxmox_config import (
    DRIVE,
    boot_order,
    bridged_nic,
    instance_options,
    network_notes,
    numbered,
    parse_config,
    properties,
)
from .proxmox_vm_notes import vm_notes


def read_vm_backup(path: Path, progress: Progress) -> Guest:
    """Read the configuration from a VMA archive. Missing settings have the defaults of Proxmox VE."""
    with decompressed(path) as stream:
        header = vma.read_header(stream)
    config = parse_config(header.files.get("qemu-server.conf", b""))
    drives = _drives(config)
    saved = {drive: header.devices[f"drive-{drive}"] for drive in drives if f"drive-{drive}" in header.devices}
    if not saved:
        raise SourceError(f"{path.name} contains no disk", advice="Enable the backup of the disks in Proxmox VE.")

    def blocks() -> Iterator[Block]:
        with decompressed(path, "copying", progress) as stream:
            yield from vma.read_blocks(stream, list(saved.values()))

    memory = properties(config.get("memory", "512"))
    cores = number(config.get("cores", "1"), "CPU count") * number(config.get("sockets", "1"), "CPU count")
    nics, windows = _nics(config), config.get("ostype", "").startswith("w")  # from wxp to win11
    firewall = header.files.get("qemu-server.fw", b"")
    return Guest(
        disks=tuple(header.sizes[device] for device in saved.values()),
        blocks=blocks,
        name=config.get("name", ""),
        cpus=number(config.get("vcpus", "0"), "CPU count") or cores,
        memory=number(memory.get("current") or memory.get("", ""), "memory size") * MIB,
        firmware=_firmware(config),
        windows=windows,
        tpm="tpmstate0" in config,
        options=tuple(instance_options(config)),
        nics=nics,
        notes=(*vm_notes(config, drives, list(saved), windows=windows), *network_notes(nics, firewall)),
    )


def _drives(config: Mapping[str, str]) -> list[str]:
    """Return the hard disks, starting with those in the boot order."""
    drives = [key for key, one in numbered(config, DRIVE).items() if one.get("media") != "cdrom"]
    return [drive for drive in dict.fromkeys([*boot_order(config), *drives]) if drive in drives]


def _firmware(config: Mapping[str, str]) -> str:
    if config.get("bios") != "ovmf":
        return BIOS
    return SECURE_BOOT if properties(config.get("efidisk0", "")).get("pre-enrolled-keys") == "1" else UEFI


def _nics(config: Mapping[str, str]) -> tuple[Nic, ...]:
    nics = enumerate(numbered(config, "net").items())
    return tuple(bridged_nic(f"eth{index}", _mac(config[key]), settings) for index, (key, settings) in nics)


def _mac(setting: str) -> str:
    """Return the address in a setting such as `virtio=BC:24:11:00:00:01,bridge=vmbr0`."""
    match = re.search("([0-9a-f]{2}:){5}[0-9a-f]{2}", setting.lower())
    return match[0] if match else ""
