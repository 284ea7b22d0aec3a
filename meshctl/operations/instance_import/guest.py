"""The description of a guest that every source format is converted to."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from meshctl.errors import UsageError

MIB = 1 << 20
BIOS, UEFI, SECURE_BOOT = "bios", "uefi", "uefi-secure"

Progress = Callable[[str, int, int], None]
"""A callback that receives the name of an activity, the bytes processed so far, and the total number of bytes."""


class SourceError(UsageError):
    """The source is damaged, unsafe or in an unsupported format."""

    def __init__(self, message: str, *, advice: str = "Export or copy the source again.") -> None:
        super().__init__(printable(message), advice=advice)


class Block(NamedTuple):
    """A piece of a disk, or of a container's tar archive. An empty block only shows that the reader is still busy."""

    disk: int
    offset: int
    data: bytes


class Nic(NamedTuple):
    """A network interface. Values that the source does not have are ""."""

    name: str
    mac: str = ""
    network: str = ""
    """The name of the bridge or network in the source."""
    vlans: str = ""
    """The IDs of the VLANs to which the source connects the interface."""

    @property
    def origin(self) -> str:
        """The place of the interface in the source, such as `vmbr0 with VLAN 60`."""
        return printable(" with ".join(filter(None, (self.network, self.vlans and f"VLAN {self.vlans}"))))


@dataclass(frozen=True, kw_only=True)
class Guest:
    """The hardware and data of a guest. Values that the source does not have are 0 or ""."""

    disks: tuple[int, ...]
    """The size of each disk in bytes, starting with the boot disk."""
    blocks: Callable[[], Iterator[Block]]
    """Read the data. Ranges that no block covers contain zeros."""
    verify: Callable[[], None] | None = None
    """Compare the source with its checksums, which takes as long as reading it."""
    container: bool = False
    name: str = ""
    cpus: int = 0
    memory: int = 0
    firmware: str = ""
    windows: bool = False
    tpm: bool = False
    options: tuple[tuple[str, str], ...] = ()
    """Further options of the instance."""
    nics: tuple[Nic, ...] = (Nic("eth0"),)
    excluded: tuple[str, ...] = ()
    """The members of a container's archive that are not extracted."""
    notes: tuple[str, ...] = ()


def printable(text: str) -> str:
    """Replace the control characters in a text from the source, because they must not reach the terminal."""
    return "".join(c if c.isprintable() else " " for c in text)


def mac_address(text: str) -> str:
    """Return a MAC address in the notation of Incus, or "" if `text` is empty.

    >>> mac_address("080027AB12CD")
    '08:00:27:ab:12:cd'
    """
    digits = re.sub("[:-]", "", text.strip().lower())
    if not re.fullmatch("([0-9a-f]{12})?", digits):
        raise SourceError(f"the source has an invalid MAC address: {text!r}")
    return ":".join(re.findall("..", digits))


def number(text: str, what: str) -> int:
    """Parse a non-negative integer from a guest's configuration."""
    if not re.fullmatch("[0-9]{1,18}", text.strip()):
        raise SourceError(f"the source has an invalid {what}: {text!r}")
    return int(text)
