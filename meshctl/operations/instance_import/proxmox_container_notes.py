"""Name the settings of a Proxmox VE container that are not carried over. pct.conf(5) lists the keys."""

from collections.abc import Iterator, Mapping

from . import notes
from .proxmox_config import flat_settings, is_saved, numbered

_SILENT = r"""
    # These are carried over or have a note of their own.
    startup | features\.nesting | features\.\w+=0
    | hostname | cores | memory | unprivileged | (rootfs|mp\d+) (\.(volume|size|mp|backup))?
    | net\d+\.(name|hwaddr|type|bridge|tag|trunks|firewall|ip6?|gw6?)
    # These only concern Proxmox VE, or it has written them to the container's files.
    | description | tags | lock | parent | snaptime | template | unused\d+ | debug | ostype | timezone
    | (rootfs|mp\d+)\.(replicate|shared|acl|keepattrs)
    # Incus provides an equivalent without being asked.
    | onboot | console | tty | cmode
    # These values are the defaults, or switch a feature off.
    | arch=amd64 | entrypoint=/sbin/init | swap=(0|512) | (cpulimit|protection)=0
    | (rootfs|mp\d+)\.(ro|quota)=0 | net\d+\.(link_down|rate|host-managed)=0
"""
_TOPICS = {
    "entrypoint": (
        "the command in {} is not imported, so Incus runs /sbin/init, which an application container may lack; "
        "set raw.lxc to `lxc.init.cmd=COMMAND`, or create the container from its OCI image"
    ),
    r"env | lxc\.environment.*": "the variables in {} are not imported; set environment.NAME on the instance for each",
    r"net\d+\.host-managed": (
        "Proxmox VE configured the addresses of these NICs from outside: {}; "
        "run a DHCP client in the container, or configure an address there"
    ),
    r"features.* | dev\d+ | lxc\..*": (
        "these settings grant access to the host and are not imported: {}; "
        "add devices with `incus config device add`, and set security.nesting=true for Docker"
    ),
    r"cpulimit | cpuunits | swap | net\d+\.rate": notes.LIMITS,
    r"net\d+\.link_down": notes.DISCONNECTED,
    "nameserver | searchdomain": "the container keeps the values of {} in its own files; they must suit its network",
    "arch": "the setting {} names another architecture than amd64; the container starts only on a host that runs it",
}


def container_notes(config: Mapping[str, str]) -> Iterator[str]:
    """Yield the notes about the container's configuration."""
    for key, mount in numbered(config, "mp").items():
        fate = "becomes part of the root disk" if is_saved(mount) else "is not in the backup"
        yield f"the mount point {mount.get('mp', key)} {fate}"
    for nic in numbered(config, "net").values():
        for address in (nic[key] for key in ("ip", "ip6") if "/" in nic.get(key, "")):
            yield f"{nic['name']} has the static address {address} in the container, which must suit its new network"
    if config.get("unprivileged") != "1":
        yield "the container was privileged, and is imported as an unprivileged container"
    yield from notes.setting_notes(flat_settings(config, r"features|rootfs|(mp|net)\d+"), _SILENT, _TOPICS)
