"""Restart Incus if it has not detected its support for virtual machines, because it looks only at startup."""

import asyncio

from meshctl.host.base import Host
from meshctl.services.apt.distributions import MACHINES
from meshctl.services.incus import daemon, virtualization
from meshctl.services.systemd.units import unread
from meshctl.topology import Node

from . import api
from .census import SERVICE

# dpkg writes a package's list of files when it installs the package.
_INSTALLED = tuple(f"/var/lib/dpkg/info/{package}.list" for package in MACHINES)


async def converge(node: Node, host: Host, seed: Host) -> None:
    """Restart Incus on a member without VM support if KVM or the firmware appeared later, or if QEMU was too slow."""
    support, newer = await asyncio.gather(
        virtualization.read_support(host), unread(host, SERVICE, "/dev/kvm", *_INSTALLED)
    )
    if not (support.kvm and support.firmware):
        return
    if newer:
        await api.restart(node, host, seed, "Incus looks for QEMU's firmware only when it starts")
    elif node.runs_instances and await daemon.qemu_check_failed(host):
        await api.restart(node, host, seed, "Incus checks QEMU only when it starts, and that check has failed")
