"""Record why the NIC at a patch panel port has no link although its cable is intact.

The reasons are bits in the number of the port's link group, so they are stored in the kernel like the cabling.
"""

from collections.abc import Iterable, Mapping
from enum import IntFlag
from typing import Any


class Hold(IntFlag):
    """A reason for which a NIC has no link."""

    NEGOTIATING = 1
    """The NIC of a PC is down, or has not finished its negotiation."""
    RESET = 2
    """A command from outside the host has interrupted the link."""


def holds_of(link: Mapping[str, Any]) -> Hold:
    """Return the holds of a port from its `ip -j link` entry. iproute2 calls the group 0 "default"."""
    group = str(link.get("group", ""))
    return Hold(int(group) if group.isdigit() else 0)


def hold_commands(ports: Iterable[str], hold: Hold, present: Mapping[str, dict[str, Any]], *, held: bool) -> list[str]:
    """Return the `ip` commands that add the hold to the existing ports, or remove it from them."""
    before = {port: holds_of(present[port]) for port in ports if port in present}
    return [f"link set {port} group {int(now | hold if held else now & ~hold)}" for port, now in before.items()]
