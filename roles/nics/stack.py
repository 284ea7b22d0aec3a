"""Describe the devices between a host's LAN ports and its address, and render their files.

From the bottom up, these are the NICs, the bond, the management VLAN and the bridge. The owner's configuration of the
first NIC, or of its VLAN, applies to the topmost device.
"""

from dataclasses import dataclass
from pathlib import Path

from meshctl.host.base import File, Files, text
from meshctl.services.network import lan_bond
from meshctl.services.network.lan_bond import CreatedBond
from meshctl.services.templates import environment
from meshctl.topology.interfaces import vlan_parent

from . import lan
from .parse import Device, Keeper

_STEM = f"{lan.DIRECTORY}/05-meshctl."
"""The beginning of the files for systemd-networkd. The links role owns the files that begin with `05-meshctl-`."""

PATTERNS = (*lan.PATTERNS, lan_bond.RECORD, f"{_STEM}*.network", f"{_STEM}*.netdev")
"""The shell patterns of the files of the bond and the bridge."""

_PORT, _REPLACED = "meshctl-port", "meshctl-replaced"
_TEMPLATES = environment(__package__)


@dataclass(frozen=True, slots=True)
class Stack:
    """The devices that meshctl has put, or will put, on top of the interface that the owner has configured."""

    installed_nic: str
    bond: CreatedBond | None = None
    bridge: str | None = None

    @property
    def port(self) -> str:
        """The device that has the host's address, or else is the port of the bridge."""
        return self.bond.management_nic if self.bond else self.installed_nic

    @property
    def top(self) -> str:
        """The device that has the host's address."""
        return self.bridge or self.port

    @property
    def nics(self) -> tuple[str, ...]:
        """The physical NICs."""
        return self.bond.members if self.bond else (vlan_parent(self.installed_nic),)

    @property
    def devices(self) -> list[str]:
        """The names of all devices, from the bottom up."""
        return list(dict.fromkeys((*self.nics, vlan_parent(self.port), self.port, self.top)))

    @property
    def stanzas(self) -> dict[str, str]:
        """The name of the stanza with which ifupdown configures each device, from the bottom up.

        ifupdown creates the owner's VLAN on the first NIC even though the bond has taken its place. That VLAN would
        receive the frames of the bond's VLAN, so its stanza deletes it.
        """
        found = dict.fromkeys(self.nics if self.bond else (), _PORT)
        if self.bond and self.bond.vlan:
            found |= {self.installed_nic: _REPLACED, self.bond.name: _PORT}
        return found | {self.port: _PORT} | {self.top: self.installed_nic}


def reconfigured_devices(old: Stack, new: Stack) -> list[str]:
    """Return the devices that get another stanza, or that appear or disappear. The old ones come first."""
    names = dict.fromkeys((*old.devices, *old.stanzas, *new.stanzas))
    return [name for name in names if old.stanzas.get(name) != new.stanzas.get(name)]


def stack_files(stack: Stack, top: Device, kept: Keeper) -> Files:
    """Return the files of a stack. `top` is the device that has the host's address now, and `kept` configures it."""
    if stack.bond is None:
        return lan.bridge_files(stack.port, stack.bridge, top, kept) if stack.bridge else {}
    record = {lan_bond.RECORD: lan_bond.record_file(stack.bond)}
    if kept.program == "ifupdown":
        hook = _render("bond.hook.j2", stack=stack, bond=stack.bond, now=top)
        interfaces = _render("bond.interfaces.j2", stack=stack, bond=stack.bond)
        return record | {lan.HOOK: text(hook, mode=0o755), lan.INTERFACES: text(interfaces)}
    return record | _networkd_files(stack, stack.bond, top, kept)


def _networkd_files(stack: Stack, bond: CreatedBond, top: Device, kept: Keeper) -> dict[str, File]:
    contents = {f"{_STEM}bond.netdev": _render("bond.netdev.j2", bond=bond, options=dict(bond.options))}
    for nic in bond.members:
        contents[f"{_STEM}member-{nic}.network"] = _render("bond.member.j2", bond=bond, nic=nic)
    if bond.vlan:
        contents[f"{_STEM}bond.network"] = _render("bond.trunk.j2", bond=bond)
        contents[f"{_STEM}vlan.netdev"] = _render("bond.vlan.j2", bond=bond, now=top)
    files = {path: text(content) for path, content in contents.items()}
    if stack.bridge:
        files |= lan.bridge_files(stack.port, stack.bridge, top, kept)
    drop_in = f"{lan.DIRECTORY}/{Path(kept.file).name}.d/{lan.DROP_IN}"
    return files | {drop_in: text(_render("bond.owner.j2", stack=stack, kept=kept))}


def _render(template: str, **values: object) -> str:
    return _TEMPLATES.get_template(template).render(**values)
