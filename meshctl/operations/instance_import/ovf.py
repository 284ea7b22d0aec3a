"""Read the hardware from an OVF descriptor (DMTF DSP0243), with the extensions of VMware, VirtualBox and oVirt."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from meshctl.services.incus.virtualization import OLD_CERTIFICATES

from . import notes
from .guest import BIOS, SECURE_BOOT, UEFI, Nic, SourceError, mac_address, number
from .ovf_notes import descriptor_notes
from .ovf_xml import CPU, DISK, MEMORY, NIC, Envelope, field, host_resource, is_disk, is_tpm, load_envelope

_POWERS = {"byte": 0, "bytes": 0, "kilobytes": 10, "kb": 10, "megabytes": 20, "mb": 20, "gigabytes": 30, "gb": 30}
_WINDOWS_IDS = {str(one) for one in (58, 67, *range(69, 78), 103, 105, 112, 113, 114)}
"""The values of `OSType` in CIM_OperatingSystem for Windows 2000 and later. Producers also name newer versions."""
_WINDOWS = re.compile(r"\bwin(dows|[0-9]|xp|nt|net|vista|longhorn)", re.IGNORECASE)
_HAS_VIRTIO = re.compile("debian|ubuntu", re.IGNORECASE)
"""The distributions whose initramfs has the drivers for more than the hardware on which it was built."""


@dataclass(frozen=True)
class DiskReference:
    """A disk of the descriptor. A blank disk has a capacity instead of a file."""

    file: str = ""
    capacity: int = 0
    chunks: int = 0
    """The number of numbered files into which the file is split, or 0 if it is not split."""


@dataclass(frozen=True)
class Descriptor:
    """The hardware of the virtual machine. Values that the descriptor does not have are 0 or ""."""

    name: str
    cpus: int
    memory: int
    firmware: str
    nics: tuple[Nic, ...]
    disks: tuple[DiskReference, ...]
    """The disks, starting with the boot disk."""
    windows: bool
    tpm: bool
    notes: tuple[str, ...]


def parse_descriptor(content: bytes) -> Descriptor:
    """Parse a descriptor with exactly one virtual machine."""
    envelope = load_envelope(content)
    cpus = [number(item.findtext("VirtualQuantity", ""), "CPU count") for item in envelope.items(CPU)]
    memory = [
        _bytes(item.findtext("VirtualQuantity", ""), item.findtext("AllocationUnits", "MB"))
        for item in envelope.items(MEMORY)
    ]
    return Descriptor(
        name=envelope.system.findtext("Name") or envelope.system.get("id") or "",
        cpus=cpus[-1] if cpus else 0,
        memory=memory[-1] if memory else 0,
        firmware=_firmware(envelope),
        nics=_nics(envelope),
        disks=_disks(envelope),
        windows=_is_windows(envelope.system),
        tpm=_has_tpm(envelope),
        notes=(*_platform_notes(envelope), *descriptor_notes(envelope)),
    )


def _bytes(quantity: str, units: str) -> int:
    units = "".join(units.lower().split())
    if re.fullmatch(r"bytes?(\*1024){1,4}", units):
        units = f"byte*2^{10 * units.count('*')}"
    match = re.fullmatch(r"byte\*2\^([0-4]?[0-9])", units)
    if not match and units not in _POWERS:
        raise SourceError(f"the OVF descriptor has an unknown unit: {units!r}")
    return number(quantity, "size") << (int(match[1]) if match else _POWERS[units])


def _firmware(envelope: Envelope) -> str:
    """Return the firmware type. VMware and VirtualBox omit it for BIOS, and other producers may not record it."""
    settings, system = envelope.settings(), envelope.system
    if settings.get("firmware") == "efi":
        secure = {settings.get("bootOptions.efiSecureBootEnabled"), settings.get("uefi.secureBoot.enabled")}
        return SECURE_BOOT if "true" in secure else UEFI
    if any(one.get("type", "").startswith("EFI") for one in system.findall("Machine/Hardware/Firmware")):
        return UEFI
    return BIOS if settings or system.findall("Machine") else ""


def _os_name(system: ET.Element) -> str:
    """Return the name of the operating system, from the first place in which VMware, VirtualBox or oVirt put it."""
    names = [one.get("osType") or field(one, "OSType", "Description") for one in system.iter("OperatingSystemSection")]
    return next(filter(None, [*names, *(one.get("OSType") for one in system.findall("Machine"))]), "")


def _is_windows(system: ET.Element) -> bool:
    sections = (one for one in system.iter("OperatingSystemSection") if not one.get("osType"))
    return bool(_WINDOWS.search(_os_name(system))) or any(one.get("id") in _WINDOWS_IDS for one in sections)


def _has_tpm(envelope: Envelope) -> bool:
    virtualbox = envelope.system.findall(".//TrustedPlatformModule[@type!='None']")
    return bool(virtualbox) or any(map(is_tpm, envelope.hardware()))


def _platform_notes(envelope: Envelope) -> Iterator[str]:
    """Yield the notes about the drivers, the TPM and the firmware."""
    system, settings, windows = envelope.system, envelope.settings(), _is_windows(envelope.system)
    if windows and _firmware(envelope) == SECURE_BOOT:
        yield OLD_CERTIFICATES
    if windows or not _HAS_VIRTIO.search(_os_name(system)):
        yield notes.driver_note("the controllers and NICs of the source", windows=windows)
    if _has_tpm(envelope):
        yield notes.TPM
    has_variables = "nvram" in settings or system.findall("Machine")
    if has_variables and _firmware(envelope) != BIOS and not windows:
        yield notes.UEFI_VARIABLES
    if windows:
        # VMware and VirtualBox may present the first fields of their UUID in another byte order than QEMU.
        yield notes.uuid_note("UUID") + ", with the value of Win32_ComputerSystemProduct.UUID in the original guest"


def _position(item: ET.Element) -> int:
    """Return the number of a device on its controller or bus, or 0 if it has none."""
    text = field(item, "AddressOnParent")
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else 0


def _nics(envelope: Envelope) -> tuple[Nic, ...]:
    """Return the NICs in the order in which the guest sees them."""
    items = envelope.items(NIC)
    if all(field(item, "AddressOnParent") for item in items):
        items.sort(key=_position)
    adapters = envelope.system.findall("Machine/Hardware/Network/Adapter[@enabled='true']")  # VirtualBox
    addresses = [one.get("MACAddress", "") for one in adapters] or [field(i, "Address", "MACAddress") for i in items]
    networks = {index: field(item, "Connection") for index, item in enumerate(items)}
    return tuple(Nic(f"eth{index}", mac_address(mac), networks.get(index, "")) for index, mac in enumerate(addresses))


def _disks(envelope: Envelope) -> tuple[DiskReference, ...]:
    """Return the disks by controller and position. The first disk with data in the boot order comes before all."""
    items = list(filter(is_disk, envelope.hardware()))
    controllers = [field(item, "Parent") for item in items]
    items.sort(key=lambda i: (field(i, "ResourceType") != DISK, controllers.index(field(i, "Parent")), _position(i)))
    disks = {item: _disk(envelope, item) for item in items}
    root = [item for item in (*_boot_order(envelope, items), *items) if disks[item].file][:1]
    return tuple(disks[item] for item in dict.fromkeys([*root, *items]))


def _boot_order(envelope: Envelope, items: list[ET.Element]) -> Iterator[ET.Element]:
    """Yield the disks that VMware's boot order names, or that oVirt marks as bootable."""
    for section in envelope.system.findall("BootOrderSection"):
        yield from (item for item in items if field(item, "InstanceID") == section.get("instanceId"))
    for disk in envelope.root.findall(".//Disk[@boot='true']"):
        yield from (item for item in items if host_resource(item)[1] == disk.get("diskId"))


def _disk(envelope: Envelope, item: ET.Element) -> DiskReference:
    kind, identifier = host_resource(item)
    if not identifier and (size := field(item, "VirtualQuantity")):
        return DiskReference(capacity=_bytes(size, field(item, "AllocationUnits") or "byte"))
    if kind != "file":
        disk = envelope.element("Disk", "diskId", identifier)
        if disk.get("parentRef"):
            advice = "Delete the guest's snapshots, and export it again."
            raise SourceError(f"the disk {identifier} names a backing file", advice=advice)
        if not (identifier := disk.get("fileRef", "")):
            return DiskReference(capacity=_capacity(envelope, disk))
    file = envelope.element("File", "id", identifier)
    if not (name := file.get("href", "")).isprintable() or not name:
        raise SourceError(f"the OVF descriptor has an invalid file name: {name!r}")
    chunk = number(file.get("chunkSize", "0"), "chunk size")
    return DiskReference(name, chunks=-(-number(file.get("size", ""), "file size") // chunk) if chunk else 0)


def _capacity(envelope: Envelope, disk: ET.Element) -> int:
    """Return the size of a blank disk in bytes. A capacity such as `${size}` refers to a property."""
    capacity = disk.get("capacity", "")
    if match := re.fullmatch(r"\$\{(.+)\}", capacity):
        capacity = envelope.properties().get(match[1], "")
        if not capacity.strip().isdecimal():
            raise SourceError(
                f"the size of the disk {disk.get('diskId')} is the property {match[1]}, whose value is not a number",
                advice="Give that property an ovf:value in the descriptor, and delete the manifest (.mf).",
            )
    return _bytes(capacity, disk.get("capacityAllocationUnits", "byte"))
