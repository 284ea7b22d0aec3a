"""Configure links with ifupdown (the Debian installer's default) or ifupdown2 (as on Proxmox VE)."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services.templates import environment
from meshctl.topology import Node

from .iproute import BootOnly, create_arguments
from .parse import Link
from .renderer import ProgramState
from .wanted import Device, options

PATH = "/etc/network/interfaces.d/meshctl"
"""The file with meshctl's stanzas.

/etc/network/interfaces includes this file through the line `source /etc/network/interfaces.d/*`.
"""

HOOK = "/etc/network/if-up.d/meshctl"
"""The script that adds meshctl's settings to the owner's bonds, VLANs and bridges.

A stanza would not do, because Debian reads interfaces.d before the owner's stanza has created the device.
"""

_READS = ("grep", "-qE", r"^source(-directory)? +/etc/network/interfaces\.d", "/etc/network/interfaces")

_TEMPLATES = environment(__package__)


class Ifupdown(BootOnly):
    """The renderer for classic ifupdown.

    ifupdown needs additional packages for bonds, VLANs and bridges, so the stanzas create these devices with `ip`.
    """

    name: ClassVar[str] = "ifupdown"
    program: ClassVar[str] = "ifupdown"

    async def look(self, node: Node, host: Host, links: Mapping[str, Link]) -> ProgramState:
        """Raise RefusedError if ifupdown would not read meshctl's file at the next boot."""
        del node, links
        if not (await host.query(_READS, ok=None)).ok:
            raise RefusedError(
                host.name,
                f"/etc/network/interfaces does not read {PATH}, so the links would be missing after a reboot",
                advice="Add the line `source /etc/network/interfaces.d/*` to /etc/network/interfaces, "
                "or set a different `renderer:`.",
            )
        return ProgramState()

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the interfaces file, with `auto` stanzas that `ifup -a` brings up at boot."""
        files = dict(_interfaces(node, devices, two=False))
        if extended := [device for device in devices if device.origin and device.mtu]:
            files[HOOK] = text(_TEMPLATES.get_template("if-up.j2").render(devices=extended), mode=0o755)
        return files


class Ifupdown2(Ifupdown):
    """The renderer for ifupdown2, which Cumulus Linux and Proxmox VE use."""

    name: ClassVar[str] = "ifupdown2"
    program: ClassVar[str] = "ifupdown2"

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the interfaces file in the syntax of ifupdown2."""
        return _interfaces(node, devices, two=True)


def creation_commands(device: Device) -> list[str]:
    """Return the commands that create a device before ifupdown configures it.

    The commands also succeed if the device already exists.
    """
    lines = [f"[ -e /sys/class/net/$IFACE ] || ip {' '.join(argv)}" for argv in create_arguments(device)]
    for member in device.members:  # The bonding driver rejects members that are up.
        lines += [f"ip link set dev {member} {change}" for change in ("down", "master $IFACE", "up")]
    if device.primary:
        lines.append(f"ip link set dev $IFACE type {device.kind} primary {device.primary}")
    return lines


def _interfaces(node: Node, devices: Sequence[Device], *, two: bool) -> Files:
    template = _TEMPLATES.get_template("interfaces.j2")
    return {PATH: text(template.render(node=node, devices=devices, two=two, options=options, making=creation_commands))}
