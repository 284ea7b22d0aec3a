"""Parse the guest configuration in a Proxmox VE backup (qm.conf(5) and pct.conf(5))."""

import re
from collections.abc import Iterable, Iterator, Mapping

from meshctl.topology.instances import FIRST_PRIORITY
from meshctl.topology.sizes import bytes_of

from .guest import Nic, SourceError, number
from .notes import Setting

DRIVE = "(?:ide|sata|scsi|virtio)"
"""The pattern for the key of a virtual machine's drive, without its number."""


def parse_config(content: bytes) -> dict[str, str]:
    """Return the current settings. Sections in brackets describe snapshots and pending changes."""
    current = re.split(r"^\[", content.decode(errors="replace"), maxsplit=1, flags=re.MULTILINE)[0]
    return {key: value.strip() for key, value in re.findall(r"^([a-z][\w.-]*) *[:=](.*)", current, re.MULTILINE)}


def properties(value: str) -> dict[str, str]:
    """Split a setting into its properties. The property without a name has the key "".

    >>> properties("local:vm-100-disk-0,size=8G")
    {'': 'local:vm-100-disk-0', 'size': '8G'}
    """
    parts = (part.partition("=") for part in value.split(",") if part)
    return {key if sign else "": item if sign else key for key, sign, item in parts}


def numbered(config: Mapping[str, str], prefix: str) -> dict[str, dict[str, str]]:
    """Return the properties of settings such as `net0` and `net1` in numerical order."""
    keys = [key for key in config if re.fullmatch(f"{prefix}[0-9]+", key)]
    return {key: properties(config[key]) for key in sorted(keys, key=lambda key: (len(key), key))}


def flat_settings(config: Mapping[str, str], compound: str) -> Iterator[Setting]:
    """Yield the settings. Those whose keys match `compound` are split into properties such as `net0.rate`."""
    for key, value in config.items():
        if re.fullmatch(compound, key):
            yield from ((f"{key}.{name}" if name else key, item) for name, item in properties(value).items())
        else:
            yield key, value


def boot_order(config: Mapping[str, str]) -> list[str]:
    """Return the keys of the devices from which a virtual machine tries to boot."""
    return properties(config.get("boot", "")).get("order", config.get("bootdisk", "")).split(";")


def is_saved(mount: Mapping[str, str]) -> bool:
    """Return whether vzdump includes a container's mount point. It never includes bind mounts."""
    return mount.get("backup") == "1" and not mount.get("", "").startswith("/")


def bridged_nic(name: str, mac: str, settings: Mapping[str, str]) -> Nic:
    """Return a NIC with the bridge and the VLANs in its properties."""
    vlans = ";".join(settings[key] for key in ("tag", "trunks") if settings.get(key))
    return Nic(name, mac, settings.get("bridge", ""), vlans)


def network_notes(nics: Iterable[Nic], firewall: bytes) -> Iterator[str]:
    """Yield the notes about VLANs, and about the guest's firewall file if that enables the firewall."""
    for nic in nics:
        if nic.vlans:
            yield f"{nic.name} was on {nic.origin}; only a `lan` network with that `vlan` reaches the same machines"
    if re.search(rb"^\s*enable:\s*1", firewall, re.MULTILINE | re.IGNORECASE):
        yield (
            "the guest's firewall rules are not imported, so its traffic is unfiltered; before it starts, "
            "add `acls` to its interfaces, or set up a firewall in the guest"
        )


def disk_size(text: str) -> int:
    """Convert a size such as `8G` to bytes."""
    if not (match := re.fullmatch(r"([0-9]{1,15}(?:\.[0-9]+)?)([KMGT]?)", text)):
        raise SourceError(f"the backup has an invalid disk size: {text!r}")
    return bytes_of(f"{text}iB" if match[2] else text)


def instance_options(config: Mapping[str, str]) -> Iterator[Setting]:
    """Yield the options of Incus for `nesting` and `startup`. The order has the scale of `boot_order`."""
    if properties(config.get("features", "")).get("nesting") == "1":
        yield "security.nesting", "true"
    startup = properties(config.get("startup", ""))
    if order := startup.get("order") or startup.get(""):
        position = min(max(number(order, "startup order"), 1), FIRST_PRIORITY - 1)
        yield "boot.autostart.priority", str(FIRST_PRIORITY - position)
    for key, option in (("up", "boot.autostart.delay"), ("down", "boot.host_shutdown_timeout")):
        if seconds := number(startup.get(key, "0"), "startup delay"):
            yield option, str(seconds)
