"""Read an OVA in place, or an OVF descriptor with the files beside it."""

import gzip
import hashlib
import os
import posixpath
import re
import tarfile
import tempfile
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.parse import unquote

from .disks import detect_firmware, disk_blocks, open_disk
from .files import Region, compressor, file_inside, open_file, relative_name
from .guest import MIB, Guest, Progress, SourceError
from .ovf import DiskReference, parse_descriptor

Lookup = Callable[[str], Region]
"""A function that opens a file of the appliance, given its path relative to the descriptor."""

_CHECKSUM = re.compile(r"(SHA1|SHA2?-?256|SHA2?-?512) *\((.+)\) *= *([0-9a-f]+)", re.IGNORECASE)


def read_ova(path: Path, stack: ExitStack, progress: Progress) -> Guest:
    """Read an OVA. No member is extracted under its own name."""
    members = _members(path, open_file(path, stack))
    descriptors = [name for name in members if name.lower().endswith(".ovf")]
    if len(descriptors) != 1:
        raise SourceError(f"{path.name} has {len(descriptors)} OVF descriptors instead of one")

    def lookup(name: str) -> Region:
        for spelling in (name, unquote(name)):
            if member := members.get(posixpath.join(posixpath.dirname(descriptors[0]), relative_name(spelling))):
                return member
        raise SourceError(f"{path.name} does not contain the file {name!r}")

    manifests = [member for name, member in members.items() if name.lower().endswith(".mf")]
    return _guest(members[descriptors[0]], manifests, lookup, stack, progress)


def read_ovf(path: Path, stack: ExitStack, progress: Progress) -> Guest:
    """Read an unpacked appliance."""

    def lookup(name: str) -> Region:
        spelling = name if (path.parent / relative_name(name)).exists() else unquote(name)
        return open_file(file_inside(path.parent, spelling), stack)

    manifest = path.with_suffix(".mf")
    return _guest(open_file(path, stack), [lookup(manifest.name)] if manifest.exists() else [], lookup, stack, progress)


def _members(path: Path, file: Region) -> dict[str, Region]:
    members = {}
    with tarfile.open(path, "r:") as archive:
        for member in archive:
            name = relative_name(member.name)
            if member.isdir() or posixpath.basename(name).startswith("._"):  # macOS adds such metadata files
                continue
            if not member.isfile() or member.issparse():
                raise SourceError(f"{path.name} contains {name!r}, which is not a plain file")
            members[name] = Region(name, file.descriptor, member.offset_data, member.size)
    return members


def _guest(ovf: Region, manifests: list[Region], lookup: Lookup, stack: ExitStack, progress: Progress) -> Guest:
    machine = parse_descriptor(ovf.read(16 * MIB))
    disks = [open_disk(_disk_file(one, lookup, stack, progress), stack) if one.file else None for one in machine.disks]
    if not disks or disks[0] is None:
        advice = "If the appliance boots from an ISO image or the network, create an empty virtual machine with Incus."
        raise SourceError(f"{ovf.name} describes no boot disk, because no disk has a file", advice=advice)
    return Guest(
        disks=tuple(disk.size if disk else one.capacity for disk, one in zip(disks, machine.disks, strict=True)),
        blocks=partial(disk_blocks, disks, progress),
        verify=partial(_verify, manifests, lookup, progress),
        name=machine.name,
        cpus=machine.cpus,
        memory=machine.memory,
        firmware=machine.firmware or detect_firmware(disks[0]),
        nics=machine.nics,
        windows=machine.windows,
        tpm=machine.tpm,
        notes=machine.notes,
    )


def _disk_file(disk: DiskReference, lookup: Lookup, stack: ExitStack, progress: Progress) -> Region:
    """Return a disk's file. A chunked or compressed file is rebuilt first, because QEMU needs random access."""
    if disk.chunks:
        parts = (lookup(f"{disk.file}.{index:09}") for index in range(disk.chunks))
        file = _temporary_file(disk.file, (data for part in parts for data in part.chunks("joining", progress)), stack)
    else:
        file = lookup(disk.file)
    if compressor(file.read(8)) != "gzip":
        return file
    with gzip.GzipFile(fileobj=_Sequential(file, progress), mode="rb") as content:
        return _temporary_file(file.name.removesuffix(".gz"), iter(partial(content.read, MIB), b""), stack)


class _Sequential:
    """The file object through which `gzip` reads a region."""

    def __init__(self, region: Region, progress: Progress) -> None:
        self._region, self._progress, self._position = region, progress, 0

    def read(self, count: int) -> bytes:
        data = self._region.read(count, self._position)
        self._position += len(data)
        self._progress(f"unpacking {self._region.name}", self._position, self._region.size)
        return data

    def seek(self, position: int) -> None:
        self._position = position


def _temporary_file(name: str, chunks: Iterable[bytes], stack: ExitStack) -> Region:
    """Store data in a file without a name. The default directory is /var/tmp, because /tmp is often in memory."""
    directory = os.environ.get("TMPDIR", "/var/tmp")  # noqa: S108  (tempfile creates the file safely)
    file = stack.enter_context(tempfile.TemporaryFile(dir=directory))  # noqa: SIM115  (the stack closes it)
    file.writelines(chunks)
    file.flush()
    return Region(name, file.fileno(), 0, file.tell())


def _verify(manifests: list[Region], lookup: Lookup, progress: Progress) -> None:
    lines = [line.strip() for one in manifests for line in one.read(MIB).decode("utf-8-sig", "replace").splitlines()]
    for line in filter(None, lines):
        if not (match := _CHECKSUM.fullmatch(line)):
            raise SourceError(f"the manifest has an invalid line: {line[:100]}")
        algorithm, name, expected = match.groups()
        if any(f"{name}.000000000)" in other for other in lines):
            continue  # This file exists only in chunks, which have their own checksums.
        digest = hashlib.new(re.sub("2?-", "", algorithm.lower()))
        for chunk in lookup(name).chunks("checking", progress):
            digest.update(chunk)
        if digest.hexdigest() != expected.lower():
            raise SourceError(f"{name} does not match its {algorithm} checksum in the manifest")
