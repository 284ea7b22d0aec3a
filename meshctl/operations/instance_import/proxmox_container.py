"""Read a vzdump backup of a container, which is a tar archive of its root file system."""

import re
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import IO, Any, cast

from .files import decompressed, outside_error, relative_name
from .guest import MIB, Block, Guest, Nic, Progress, SourceError, mac_address, number
from .proxmox_config import (
    bridged_nic,
    disk_size,
    instance_options,
    is_saved,
    network_notes,
    numbered,
    parse_config,
    properties,
)
from .proxmox_container_notes import container_notes

_CONFIG, _FIREWALL = "etc/vzdump/pct.conf", "etc/vzdump/pct.fw"
_BYTES_PER_INODE = 16384
"""The default ratio of mkfs.ext4. Each file counts with at least this size, so that the volume has enough inodes."""


@dataclass
class _Contents:
    config: dict[str, str] = field(default_factory=dict)
    firewall: bytes = b""
    size: int = 0
    symlinks: set[str] = field(default_factory=set)
    devices: list[str] = field(default_factory=list)


def read_container_backup(path: Path, progress: Progress) -> Guest:
    """Check every path in the archive, and read the container's configuration."""
    contents = _scan(path, progress)
    if not (config := contents.config):
        raise SourceError(
            f"{path.name} is a tar archive, but neither an OVA nor a Proxmox backup with {_CONFIG}",
            advice="For an Incus backup, use `incus import`. For an Incus image, use `incus image import`.",
        )

    def blocks() -> Iterator[Block]:
        with decompressed(path, "copying", progress) as stream:
            while data := stream.read(MIB):
                yield Block(0, 0, data)

    volumes = [properties(config.get("rootfs", "")), *filter(is_saved, numbered(config, "mp").values())]
    configured = sum(disk_size(volume.get("size", "0")) for volume in volumes)
    nics = tuple(map(_nic, numbered(config, "net").values()))
    return Guest(
        # A compressed ZFS volume can hold more than its configured size, and the size 0 means unlimited.
        disks=(max(configured, contents.size * 5 // 4 + 256 * MIB),),
        blocks=blocks,
        container=True,
        name=config.get("hostname", ""),
        cpus=number(config.get("cores", "0"), "CPU count"),
        memory=number(config.get("memory", "512"), "memory size") * MIB,
        options=tuple(instance_options(config)),
        nics=nics,
        excluded=("./etc/vzdump", *contents.devices),
        notes=(*container_notes(config), *network_notes(nics, contents.firewall), *_device_notes(contents.devices)),
    )


def _scan(path: Path, progress: Progress) -> _Contents:
    contents = _Contents()
    with (
        decompressed(path, "checking", progress) as stream,
        tarfile.open(fileobj=cast("IO[bytes]", stream), mode="r|", bufsize=65536) as archive,
    ):
        for member, stored in _members(archive):
            name = _checked_name(member, contents.symlinks)
            contents.size += max(stored, _BYTES_PER_INODE)
            if member.issym() or (member.islnk() and relative_name(member.linkname) in contents.symlinks):
                contents.symlinks.add(name)
            elif member.ischr() or member.isblk():
                contents.devices.append(member.name)
            elif name == _CONFIG and member.isfile() and not contents.config:
                contents.config = parse_config(cast("IO[bytes]", archive.extractfile(member)).read(MIB))
            elif name == _FIREWALL and member.isfile() and not contents.firewall:
                contents.firewall = cast("IO[bytes]", archive.extractfile(member)).read(MIB)
    return contents


def _members(archive: Any) -> Iterator[tuple[tarfile.TarInfo, int]]:
    """Yield each member with the number of bytes that it stores, and check that the archive is complete."""
    while member := archive.next():
        archive.members.clear()  # tarfile would keep millions of entries in memory
        stored = member.size
        if member.sparse is not None:
            stored = sum(length for _, length in member.sparse)
            # tarfile miscalculates the end of a sparse member with more than 8 GiB of data.
            archive.offset = member.offset_data + stored + -stored % tarfile.BLOCKSIZE
        yield member, stored
    # tarfile also stops silently at a missing or invalid header. At the real end, only zeros follow.
    if not (rest := archive.fileobj.read(MIB)) or any(rest):
        raise SourceError("the tar archive is truncated or damaged")


def _checked_name(member: tarfile.TarInfo, symlinks: set[str]) -> str:
    """Return a member's normalised name. Refuse a member or hard link that could reach outside the container."""
    names = [relative_name(name) for name in (member.name, *([member.linkname] if member.islnk() else []))]
    for name in names:
        if not symlinks.isdisjoint(map(str, PurePosixPath(name).parents)) or (name == "." and not member.isdir()):
            raise outside_error(name)
    return names[0]


def _nic(settings: Mapping[str, str]) -> Nic:
    if not re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}", name := settings.get("name", "")):
        raise SourceError(f"the backup has an invalid interface name: {name!r}")
    return bridged_nic(name, mac_address(settings.get("hwaddr", "")), settings)


def _device_notes(devices: list[str]) -> Iterator[str]:
    if others := [name for name in devices if not relative_name(name).startswith("dev/")]:
        yield f"device files are not imported: {others[0]}" + (f" and {len(others) - 1} more" if others[1:] else "")
