"""Configure links with ifupdown (the Debian installer's default) or ifupdown2 (as on Proxmox VE)."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services.network import hotplug
from meshctl.services.templates import environment
from meshctl.topology import Node

from .iproute import BootOnly, create_arguments
from .parse import Link
from .renderer import Change, ProgramState
from .wanted import Device, Kind, options

PATH = "/etc/network/interfaces.d/meshctl"
"""The file with meshctl's stanzas.

/etc/network/interfaces includes this file through the line `source /etc/network/interfaces.d/*`.
"""

HOOK = "/etc/network/if-up.d/meshctl"
"""The script that adds meshctl's settings to the owner's bonds, VLANs and bridges, and creates a NIC's VLANs again.

A stanza would not do, because Debian reads interfaces.d before the owner's stanza has created the device.
"""

RULES = "/etc/udev/rules.d/85-meshctl-ifupdown2.rules"
"""The rules that run ifupdown2 for a NIC that appears. Its package has none, so `allow-hotplug` has no effect."""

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
        """Return the interfaces file, whose stanzas take effect at boot and whenever a NIC appears."""
        files = dict(_interfaces(node, devices, two=False))
        extended = [device for device in devices if device.origin and device.mtu]
        vlans = [device for device in devices if device.vlan and not device.origin]
        if extended or vlans:
            files[HOOK] = text(_TEMPLATES.get_template("if-up.j2").render(devices=extended, vlans=vlans), mode=0o755)
        return files

    async def activate(self, host: Host, change: Change) -> None:
        """Apply the differences with `ip`, and put new `allow-hotplug` lines into effect."""
        await super().activate(host, change)
        if PATH in change.written:
            await hotplug.track_removal(host, _own_nics(change.devices))


class Ifupdown2(Ifupdown):
    """The renderer for ifupdown2, which Cumulus Linux and Proxmox VE use."""

    name: ClassVar[str] = "ifupdown2"
    program: ClassVar[str] = "ifupdown2"

    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the interfaces file in the syntax of ifupdown2, and the udev rules for its NICs."""
        files = dict(_interfaces(node, devices, two=True))
        if stacks := {nic: _stack(nic, devices) for nic in _own_nics(devices)}:
            files[RULES] = text(_TEMPLATES.get_template("hotplug.rules.j2").render(stacks=stacks))
        return files

    async def activate(self, host: Host, change: Change) -> None:
        """Apply the differences with `ip`. udev reads changed rules by itself."""
        await BootOnly.activate(self, host, change)


def _own_nics(devices: Sequence[Device]) -> list[str]:
    """Return the names of the NICs for which meshctl writes the stanza."""
    return [device.name for device in devices if device.kind is Kind.NIC and not device.origin]


def _stack(name: str, devices: Sequence[Device]) -> list[str]:
    """Return the name of a device, followed by those of the bonds, VLANs and bridges that are built on it."""
    above = (one for one in devices if name in one.members or (one.vlan and one.vlan.under == name))
    return [name, *(upper for one in above for upper in _stack(one.name, devices))]


def creation_commands(device: Device) -> list[str]:
    """Return the commands that create a device before ifupdown configures it.

    The commands also succeed if the device already exists, or if a member is missing.
    """
    lines = [f"[ -e /sys/class/net/$IFACE ] || ip {' '.join(argv)}" for argv in create_arguments(device)]
    return [*lines, *(line for member in device.members for line in joining_commands(member, device))]


def joining_commands(member: str, master: Device) -> list[str]:
    """Return the commands that put a member into its bond or bridge, for whichever of the two appears last."""
    either_missing = f"[ ! -e /sys/class/net/{member} ] || [ ! -e /sys/class/net/{master.name} ]"
    changes = ("down", f"master {master.name}", "up")  # The bonding driver rejects members that are up.
    join = " && ".join(f"ip link set dev {member} {change}" for change in changes)
    lines = [f"{either_missing} || [ -e /sys/class/net/{member}/upper_{master.name} ] || {{ {join}; }}"]
    if master.primary == member:
        lines.append(f"{either_missing} || ip link set dev {master.name} type {master.kind} primary {member}")
    return lines


def _interfaces(node: Node, devices: Sequence[Device], *, two: bool) -> Files:
    template = _TEMPLATES.get_template("interfaces.j2")
    functions = {"options": options, "making": creation_commands, "joining": joining_commands}
    return {PATH: text(template.render(node=node, devices=devices, two=two, **functions))}
