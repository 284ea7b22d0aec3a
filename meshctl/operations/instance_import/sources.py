"""Identify the format of a source, and open it with the matching reader."""

import errno
import shlex
import tarfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from . import vma
from .appliance import read_ova, read_ovf
from .disks import detect_firmware, disk_blocks, open_disk
from .files import compressor, decompressed, open_file
from .guest import Guest, Progress, SourceError
from .proxmox_container import read_container_backup
from .proxmox_vm import read_vm_backup

_ZIP_MAGIC = b"PK\x03\x04"
_BACKUP_SERVER = (
    "a part of a Proxmox Backup Server snapshot",
    "Restore it in Proxmox VE, run `vzdump VMID --dumpdir /var/tmp --compress zstd` there, and import the result.",
)
_UNSUPPORTED = {
    **dict.fromkeys((".pxar", ".mpxar", ".ppxar", ".fidx", ".didx"), _BACKUP_SERVER),
    ".xva": (
        "a XenServer export",
        "Run `xe vdi-export uuid=UUID format=raw filename=disk.raw` on the server, and import disk.raw.",
    ),
    ".vmx": ("a VMware configuration", "Run `ovftool NAME.vmx NAME.ova`, and import the OVA."),
    ".vbox": ("a VirtualBox configuration", "Run `VBoxManage export NAME -o NAME.ova`, and import the OVA."),
    ".iso": ("an installation medium", "Install a guest from it with Incus instead of importing it."),
    ".zip": ("a ZIP archive", "Unpack it, and import the OVA, OVF or disk in it."),
}


@contextmanager
def open_source(path: Path, progress: Progress) -> Iterator[Guest]:
    """Open a source for reading. Raises SourceError if it is damaged, unsafe or unsupported."""
    with ExitStack() as stack:
        with reading_errors():
            guest = _read(path, stack, progress)
        yield guest


@contextmanager
def reading_errors() -> Iterator[None]:
    """Convert the errors of local files and of Python's archive modules to SourceError."""
    try:
        yield
    except (OSError, EOFError, ValueError, tarfile.TarError, zlib.error) as error:
        if isinstance(error, OSError) and error.errno == errno.ENOSPC:
            advice = "Set TMPDIR to a directory with more free space."
            raise SourceError("there is no space for a temporary copy of the disk", advice=advice) from error
        raise SourceError(f"the source cannot be read: {error}") from error


def _unsupported_error(path: Path, suffix: str) -> SourceError:
    what, advice = _UNSUPPORTED[suffix]
    return SourceError(f"{path.name} is {what}, which meshctl cannot read", advice=advice)


def _read(path: Path, stack: ExitStack, progress: Progress) -> Guest:
    suffix = path.suffix.lower()
    if suffix in _UNSUPPORTED:
        raise _unsupported_error(path, suffix)
    if not (path.is_file() or path.is_block_device()):
        raise SourceError(f"{path} is not a file or a block device", advice="Save the source to a file first.")
    if suffix == ".ovf":
        return read_ovf(path, stack, progress)
    with decompressed(path) as stream:
        head = stream.read(tarfile.BLOCKSIZE)
    if head.startswith(_ZIP_MAGIC):
        raise _unsupported_error(path, ".zip")
    if head.startswith(vma.MAGIC):
        return read_vm_backup(path, progress)
    is_ova = ".ova" in map(str.lower, path.suffixes[-2:]) or head.partition(b"\0")[0].endswith(b".ovf")
    is_tar = head.startswith(b"ustar", 257)
    if is_tar and not is_ova:
        return read_container_backup(path, progress)
    file = open_file(path, stack)
    if name := compressor(file.read(8)):
        unpacked = "unpacked.ova" if is_tar else "unpacked.img"
        advice = f"Run `{name} -dc <{shlex.quote(str(path))} >{unpacked}`, then import {unpacked}."
        raise SourceError(f"{path.name} is compressed, and disks cannot be read in that form", advice=advice)
    if is_tar:
        return read_ova(path, stack, progress)
    disk = open_disk(file, stack)
    return Guest(disks=(disk.size,), blocks=partial(disk_blocks, [disk], progress), firmware=detect_firmware(disk))
