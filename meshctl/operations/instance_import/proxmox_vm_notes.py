"""Name the settings of a Proxmox VE virtual machine that are not carried over. qm.conf(5) lists the keys."""

import re
from collections.abc import Iterator, Mapping, Sequence

from meshctl.services.incus.virtualization import OLD_CERTIFICATES

from . import notes
from .proxmox_config import DRIVE, boot_order, flat_settings, numbered, properties

_CLOUD_INIT = r"ci(custom|password|type|upgrade|user) | sshkeys | ipconfig\d+ | nameserver | searchdomain"
_SILENT = rf"""
    # These are carried over or have a note of their own.
    name | cores | sockets | vcpus | memory | memory\.current | bios | boot | bootdisk | ostype | localtime | scsihw
    | startup | efidisk0 | tpmstate0 | smbios1\.(uuid|base64) | {_CLOUD_INIT}
    | {DRIVE}\d+ (\.(file|volume|size|media|backup))?
    | net\d+\.(model|macaddr|bridge|tag|trunks|firewall) | net\d+\.[\w-]+=([0-9a-f]{{2}}:){{5}}[0-9a-f]{{2}}
    # These only concern Proxmox VE or its storage.
    | description | tags | meta | lock | parent | snaptime | template | unused\d+ | vmstate(storage)? | running[\w-]+
    | migrate_(speed|downtime) | hotplug | keephugepages | keyboard | spice_enhancements | tdf | net\d+\.queues
    | {DRIVE}\d+\.(format|cache|aio|discard|detect_zeroes|iothread|ssd|queues|replicate|shared|[rw]error)
    # Incus provides an equivalent without being asked.
    | onboot | tablet | vmgenid | rng0 | serial0=socket | vga=(type=)?(std|cirrus|qxl|virtio|vmware|serial0|none)(,.*)?
    | cpu=(cputype=)?(host|max|kvm64|qemu64|x86-64-v\d(-AES)?) | machine=(type=)?(q35|pc)[\w.+-]*
    # These values are the defaults, or switch a feature off.
    | (acpi|kvm|reboot|smp|allow-ksm)=1 | (autostart|balloon|cpulimit|freeze|numa|protection)=0 | startdate=now
    | agent=(enabled=)?0(,.*)?
    | arch=x86_64 | {DRIVE}\d+\.(ro|snapshot|scsiblock)=0 | net\d+\.(link_down=0|rate=0|mtu=1)
"""
_TOPICS = {
    r"(hostpci|usb|virtiofs|serial|parallel)\d+ | ivshmem": notes.HOST_DEVICES,
    r"cpulimit | cpuunits | affinity | balloon | shares | hugepages | .*\.(rate|m?bps.*|iops.*)": notes.LIMITS,
    r"net\d+\.link_down": notes.DISCONNECTED,
    "agent": (
        "Incus does not use QEMU's guest {}; for `incus exec` and the guest's addresses, add a disk with "
        "source=agent:config, and run the installer on it in the guest"
    ),
    "args": "the QEMU arguments in {} are not imported; if the guest needs them, set raw.qemu on the instance",
    "arch": "the setting {} names another architecture than x86_64; the guest boots only on a host that has it",
    rf"smbios1\..* | {DRIVE}\d+\.(serial|wwn|model|vendor|product)": (
        "these hardware identifiers change: {}; check licences, and paths in /dev/disk/by-id"
    ),
}


def vm_notes(config: Mapping[str, str], drives: Sequence[str], saved: Sequence[str], *, windows: bool) -> Iterator[str]:
    """Yield the notes. `drives` lists the hard disks in boot order, and `saved` those that are in the backup."""
    yield from notes.list_note("these disks are not in the backup: {}", (one for one in drives if one not in saved))
    yield from _boot_notes(config, drives[0], saved[0])
    yield from _driver_notes(config, saved, windows=windows)
    yield from _firmware_notes(config, windows=windows)
    yield from _media_notes(config)
    settings = flat_settings(config, rf"({DRIVE}|net)\d+|memory|smbios1")
    yield from notes.setting_notes(settings, _SILENT, _TOPICS)


def _boot_notes(config: Mapping[str, str], boot_disk: str, root_disk: str) -> Iterator[str]:
    if boot_disk != root_disk:
        yield f"the boot disk {boot_disk} is missing, so {root_disk} becomes the root disk; back it up with backup=1"
    order, boot = boot_order(config), properties(config.get("boot", ""))
    before_disk = order[: order.index(boot_disk)] if boot_disk in order else order
    letters = boot.get("legacy", boot.get("", ""))  # In the older notation, c is the disk and n is the network.
    if any(one.startswith("net") for one in before_disk) or "n" in letters.partition("c")[0]:
        yield notes.NETWORK_BOOT
    passed = [one for one in before_disk if one.startswith(("hostpci", "usb"))]
    has_order = "order" in boot or letters
    if passed or (has_order and boot_disk not in order and "c" not in letters):
        former = ", ".join(passed or order) or "no disk"
        yield f"the source boots from {former}, but the instance from {root_disk}"


def _driver_notes(config: Mapping[str, str], saved: Sequence[str], *, windows: bool) -> Iterator[str]:
    has_virtio_scsi = config.get("scsihw", "").startswith("virtio-scsi")
    disks = [one for one in saved if not (has_virtio_scsi and one.startswith("scsi"))]
    nics = [key for key in numbered(config, "net") if not re.search(r"(^|,|model=)virtio\b", config[key])]
    if disks or nics:
        yield notes.driver_note(f"the hardware of {', '.join(disks + nics)}", windows=windows)
    text = "these disks were VirtIO block devices: {}; to keep that driver and /dev/vd*, set io.bus=virtio-blk on them"
    yield from notes.list_note(text, (one for one in disks if one.startswith("virtio")))


def _firmware_notes(config: Mapping[str, str], *, windows: bool) -> Iterator[str]:
    if "tpmstate0" in config:
        yield notes.TPM
    if config.get("bios") == "ovmf" and "efidisk0" in config and not windows:
        yield notes.UEFI_VARIABLES
    if windows and properties(config.get("efidisk0", "")).get("pre-enrolled-keys") == "1":
        yield OLD_CERTIFICATES
    if windows and (uuid := properties(config.get("smbios1", "")).get("uuid")):
        yield notes.uuid_note(uuid)
    if config.get("localtime") == ("0" if windows else "1"):
        yield f"localtime is not imported; set the guest to read its clock as {'local time' if windows else 'UTC'}"


def _media_notes(config: Mapping[str, str]) -> Iterator[str]:
    drives = {key: one for key, one in numbered(config, DRIVE).items() if one.get("media") == "cdrom"}
    media = {key: one.get("") or one.get("file", "none") for key, one in drives.items()}
    seeds = [key for key, volume in media.items() if re.search(r"[:/-]cloudinit(\.(raw|qcow2|vmdk))?$", volume)]
    inserted = (f"{volume} in {key}" for key, volume in media.items() if volume != "none" and key not in seeds)
    yield from notes.list_note(notes.MEDIA, inserted)
    keys = [key for key in config if re.fullmatch(_CLOUD_INIT, key, re.VERBOSE)]
    yield from notes.list_note(
        "the cloud-init drive and its settings are not imported: {}; make them permanent in the guest, or set "
        "cloud-init.user-data and cloud-init.network-config and add a disk with source=cloud-init:config",
        [*seeds, *(f"{key} ({config[key]})" if key.startswith("ipconfig") else key for key in keys)],
    )
