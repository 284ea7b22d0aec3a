"""Build the Incus configuration and the cloud-init data for the virtual machine of an OSD."""

import json
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, collapse_addresses
from pathlib import Path
from typing import Any

from meshctl.services.apt.distributions import Distribution
from meshctl.services.incus import MARK
from meshctl.services.incus.osd_machines import STOP_TIMEOUT
from meshctl.services.templates import environment
from meshctl.topology import Disk, Node, Topology, endpoint

Json = Any

IMAGE_ALIAS = "meshctl-osd"
"""The alias of a custom image. If Incus has such an image, it is used instead of the public image."""

VERSION = "user.meshctl.ceph"
"""The Incus configuration key that records the host's Ceph version at the time the virtual machine was built."""

MEMORY = 2 << 30
"""The default memory target of the OSD in bytes. Its virtual machine gets 1.5 times the target."""

GATEWAY = "169.254.0.1"
"""The gateway address of the virtual machine, which is the host side of its Incus `routed` NIC."""

_SCRIPT = "/usr/local/sbin/meshctl-osd"
_UNIT = "meshctl-osd.service"


@dataclass(frozen=True, slots=True)
class Access:
    """The cluster's fsid, and the keyring with which a virtual machine registers its OSD."""

    fsid: str
    keyring: str = field(repr=False)


def public_image(release: Distribution) -> Json:
    """Return the cloud image that matches the host's operating system release.

    With this image, the OSD runs the same Ceph version as the monitors.
    """
    server = {"mode": "pull", "protocol": "simplestreams", "server": "https://images.linuxcontainers.org"}
    return {"type": "image", **server, "alias": f"{release.id}/{release.codename}/cloud"}


def instance(topology: Topology, node: Node, disk: Disk, access: Access) -> Json:
    """Return the machine's configuration and devices."""
    memory = topology.ceph.osd_memory_target or MEMORY
    config = {
        MARK: "true",
        # Other instances have their disks on its OSD, so it starts first and stops last.
        "boot.autostart": "true",
        "boot.autostart.priority": "1000",
        "boot.stop.priority": "-1000",
        "boot.host_shutdown_timeout": str(STOP_TIMEOUT),
        "cluster.evacuate": "stop",
        "limits.cpu": "2",
        "limits.memory": f"{memory * 3 // 2 >> 20}MiB",
        "security.secureboot": "false",  # a custom image may be unsigned
        "cloud-init.network-config": _text(_network(disk)),
        "cloud-init.user-data": "#cloud-config\n" + _text(user_data(topology, node, disk, access)),
    }
    routed = {"type": "nic", "nictype": "routed", "ipv4.address": str(disk.vm)}
    devices = {
        "root": {"type": "disk", "path": "/", "pool": topology.incus.local_pool, "size": "10GiB"},
        "seed": {"type": "disk", "source": "cloud-init:config"},
        # Without an MTU, Incus 6.0.4 tries to set 0.
        "mesh": {**routed, "hwaddr": _mac(disk, 0), "mtu": str(_mtu(topology))},
        "packages": {"type": "nic", "network": topology.incus.network, "hwaddr": _mac(disk, 1)},
        "osd": {"type": "pci", "address": disk.pci} if disk.pci else {"type": "disk", "source": disk.path},
    }
    return {"config": config, "devices": devices}


def user_data(topology: Topology, node: Node, disk: Disk, access: Access) -> Json:
    """Return the cloud-init user data, with Ceph's settings, routes to the mesh, and a service that runs `osd.sh`."""
    templates = environment(__package__)
    device = "/dev/nvme0n1" if disk.pci else "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_incus_osd"
    options = [] if disk.device_class == "auto" else ["--crush-device-class", disk.device_class]
    prefixes = (one for one in topology.prefixes.values() if isinstance(one, IPv4Network))
    routed = collapse_addresses([*prefixes, *topology.ospf.redistribute])
    files = {
        "/etc/ceph/ceph.conf": ("0644", _conf(topology, node, disk, access.fsid)),
        "/var/lib/ceph/bootstrap-osd/ceph.keyring": ("0600", access.keyring),
        # This file is written directly, because cloud-init drops `on-link` from routes for systemd-networkd.
        "/etc/systemd/network/05-mesh.network": (
            "0644",
            templates.get_template("mesh.network.j2").render(
                mac=_mac(disk, 0), mtu=_mtu(topology), address=disk.vm, gateway=GATEWAY, prefixes=routed
            ),
        ),
        _SCRIPT: ("0755", Path(__file__).with_name("osd.sh").read_text()),
        f"/etc/systemd/system/{_UNIT}": (
            "0644",
            templates.get_template(f"{_UNIT}.j2").render(command=" ".join([_SCRIPT, device, *options])),
        ),
    }
    return {
        "write_files": [{"path": path, "permissions": mode, "content": text} for path, (mode, text) in files.items()],
        "runcmd": [["networkctl", "reload"], ["systemctl", "enable", "--now", "--no-block", _UNIT]],
    }


def _network(disk: Disk) -> Json:
    """Return the cloud-init configuration for the virtual machine's NIC on the OVN network.

    This NIC carries package downloads and all other traffic to addresses outside the mesh.
    """
    nic = {"match": {"macaddress": _mac(disk, 1)}, "set-name": "packages", "dhcp4": True}
    return {"version": 2, "ethernets": {"packages": nic}}


def _conf(topology: Topology, node: Node, disk: Disk, fsid: str) -> str:
    monitors = ",".join(f"[v2:{endpoint(one.loopback, 3300)}]" for one in topology.voters)
    lines = (
        *("[global]", f"fsid = {fsid}", f"mon_host = {monitors}"),
        *(f"public_addr = {disk.vm}", f"cluster_addr = {disk.vm}", "ms_bind_msgr1 = false"),
        *("[osd]", f"crush_location = root=default host={node.name}"),
        f"osd_memory_target = {topology.ceph.osd_memory_target or MEMORY}",
    )
    return "".join(f"{line}\n" for line in lines)


def _mtu(topology: Topology) -> int:
    """Return the smallest MTU of all cables, because traffic to the OSD may cross any of them."""
    return min((cable.mtu for cable in topology.cables), default=1500)


def _mac(disk: Disk, number: int) -> str:
    """Return a unique, locally administered MAC address for a NIC of the virtual machine."""
    return ":".join(f"{byte:02x}" for byte in (2, number, *IPv4Address(str(disk.vm)).packed))


def _text(value: Json) -> str:
    """Serialize a value for cloud-init as JSON, which is also valid YAML."""
    return json.dumps(value, indent=1) + "\n"
