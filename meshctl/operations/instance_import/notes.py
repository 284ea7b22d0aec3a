"""Word the notes about what an import does not carry over.

A reader lists the settings that need no note. Every other setting gets one, so an unknown key is never dropped in
silence. A note names a setting without its value, because the value may be a secret.
"""

import re
from collections.abc import Iterable, Iterator, Mapping

Setting = tuple[str, str]
"""The name and the value of a setting of the source."""

LIMITS = "these limits and reservations are not imported: {}; set `limits.*` options on the instance or its devices"
HOST_DEVICES = (
    "these host devices are not imported: {}; add those that the guest needs with `incus config device add`, "
    "and set migration.stateful=false"
)
DISCONNECTED = "these NICs were disconnected and are connected now: {}; omit a NIC with `--network none`"
MEDIA = (
    "these removable media are not imported: {}; if the guest needs one, copy it with `incus storage volume import` "
    "and attach it, with boot.priority=10 to boot from it"
)
_OTHER = "these settings are not imported: {}; look them up in the source, and check whether the guest needs them"

TPM = "the new TPM is empty, so a disk that is encrypted with the keys of the old one needs the recovery key"
UEFI_VARIABLES = (
    "the UEFI variables are not imported, so the guest must boot from EFI/BOOT/BOOTX64.EFI; "
    "on Debian, run `grub-install --force-extra-removable` before the export"
)
NETWORK_BOOT = "the source tries the network before its disk; to boot from the network, set boot.priority=10 on the NIC"


def setting_notes(settings: Iterable[Setting], silent: str, topics: Mapping[str, str]) -> Iterator[str]:
    """Yield notes that together name each setting whose `name` or `name=value` does not match `silent`.

    `topics` maps a pattern for names to the text of their note. All patterns are verbose and ignore case.

    >>> list(setting_notes([("a", "1"), ("b", "0"), ("c", "1")], "a | [bc]=0", {"c": "{} is lost"}))
    ['c is lost']
    """
    names: dict[str, list[str]] = {text: [] for text in (*topics.values(), _OTHER)}
    for name, value in settings:
        if not (_matches(silent, name) or _matches(silent, f"{name}={value.strip()}")):
            names[next((text for pattern, text in topics.items() if _matches(pattern, name)), _OTHER)].append(name)
    for text, found in names.items():
        yield from list_note(text, found)


def _matches(pattern: str, text: str) -> bool:
    return bool(re.fullmatch(pattern, text, re.VERBOSE | re.IGNORECASE))


def list_note(text: str, names: Iterable[str]) -> Iterator[str]:
    """Yield the text with the names in place of `{}`, unless there are no names."""
    if listed := ", ".join(dict.fromkeys(names)):
        yield text.format(listed)


def driver_note(devices: str, *, windows: bool) -> str:
    """Return the note for a guest that may lack the drivers for the devices of Incus."""
    remedy = (
        "install the VirtIO drivers in Windows and boot it once with a VirtIO SCSI disk attached"
        if windows
        else "check that the guest has their drivers (on Linux, virtio_scsi in the initramfs)"
    )
    return f"VirtIO SCSI disks and VirtIO NICs replace {devices}; before the export, {remedy}"


def uuid_note(uuid: str) -> str:
    """Return the note for the SMBIOS UUID of a Windows guest.

    The import does not set it, because Incus names OVN ports after it, so two copies of a guest must not share it.
    """
    return (
        "the SMBIOS UUID changes, so Windows may need a new activation; "
        f"to keep the UUID, set volatile.uuid={uuid} on the instance before its first start"
    )
