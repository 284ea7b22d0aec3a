"""Guess the type of a network interface from its name, for commands that do not contact the hosts."""

import re

from meshctl.topology.values import HARDWARE

LAN_BRIDGE = "br-lan"
"""The default bridge for a management NIC that the host shares with instances."""

_KINDS = {"vlan": r"vlan.*|.*\.[0-9]+", "bond": "bond.*", "bridge": "(vm)?br.*"}


def conventional_kind(name: str) -> str:
    """Return "vlan", "bond" or "bridge" if such devices usually have this name, and otherwise "".

    >>> [conventional_kind(name) for name in ("bond0.20", "bond-sw", "vmbr0", "eno1")]
    ['vlan', 'bond', 'bridge', '']
    """
    return next((kind for kind, pattern in _KINDS.items() if re.fullmatch(pattern, name)), "")


def may_be_bridge(name: str) -> bool:
    """Return whether the name is not that of a physical NIC, a bond or a VLAN."""
    return not HARDWARE.fullmatch(name) and conventional_kind(name) in {"", "bridge"}


def vlan_parent(name: str) -> str:
    """Return the parent of a VLAN with a name like `bond0.20`, or the name itself if it has another form."""
    return name.rpartition(".")[0] or name


def on_other_parent(name: str, parent: str) -> str:
    """Return the name of the same VLAN on another parent, or that parent itself if the name is not that of a VLAN.

    >>> on_other_parent("bond0.20", "eno1"), on_other_parent("bond0", "eno1")
    ('eno1.20', 'eno1')
    """
    return parent + name.removeprefix(vlan_parent(name))
