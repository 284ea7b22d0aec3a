"""Name, find and delete the virtual machines that run OSDs."""

from contextlib import suppress

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services.incus import CHANGE
from meshctl.services.incus.database import read_inventory
from meshctl.services.systemd.removal import present
from meshctl.topology import Disk

STOP_TIMEOUT = 120
"""The timeout in seconds for a virtual machine to shut down."""


def machine_name(disk: Disk) -> str:
    """Return the name of the disk's virtual machine, derived from the machine's unique IP address."""
    return f"osd-{str(disk.vm).replace('.', '-')}"


async def has_machine(host: Host, disk: Disk) -> bool:
    """Return whether the disk's virtual machine is on the host, which need not have Incus."""
    return bool(await present(host, f"/var/lib/incus/virtual-machines/{machine_name(disk)}"))


async def is_passed_through(host: Host, disk: Disk) -> bool:
    """Return whether a virtual machine has the disk's PCI device, which hides the disk from the host."""
    return bool(disk.pci and await present(host, f"/sys/bus/pci/drivers/vfio-pci/{disk.pci}"))


async def delete_machine(host: Host, disk: Disk) -> None:
    """Delete the disk's virtual machine if meshctl has created it. The disk is not changed."""
    reason = f"{disk.path} is being replaced"
    for one in (await read_inventory(host)).on(host.name):
        if one.runs_an_osd and str(one) == machine_name(disk):
            with suppress(CommandError):  # The machine is stopped already, or hangs on its disk and is killed next.
                stop = ["incus", "stop", f"--timeout={STOP_TIMEOUT}", one.name]
                await host.run(stop, reason=reason, timeout=STOP_TIMEOUT + CHANGE)
            await host.run(["incus", "delete", "--force", one.name], reason=reason, timeout=STOP_TIMEOUT + CHANGE)
