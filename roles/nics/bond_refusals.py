"""Refuse a change of the bond that meshctl could not make or undo safely."""

from collections.abc import Iterator, Mapping

from meshctl.errors import RefusedError
from meshctl.topology import Node

from .parse import Device, Keeper
from .stack import Stack, reconfigured_devices

_BY_HAND = "Create the bond yourself, keep it as `management_nic`, and delete `bond`."


def refuse_edit(node: Node, old: Stack, now: Mapping[str, Device]) -> None:
    """Raise RefusedError if the topology's names do not lead on from the devices that the host has."""
    if old.bond and node.bond is None and node.management_nic != old.installed_nic:
        why = f"`bond` was deleted, but meshctl has created {old.bond.name}"
        advice = f"To remove the bond, also write `management_nic: {old.installed_nic}`. To keep it, restore `bond`."
    elif old.bond and node.bond and (node.management_nic, node.bond.nics[0]) != (old.port, old.nics[0]):
        why = f"meshctl has created {old.port} in the place of {old.installed_nic}, and neither name can change"
        advice = f"Write `management_nic: {old.port}`, and list {old.nics[0]} first. For other names, remove the bond."
    elif old.bridge and node.management_bridge not in {None, old.bridge}:
        why, advice = f"meshctl has put {old.port} into {old.bridge}", f"Keep that name: `bridge: {old.bridge}`."
    elif old.bond is None and node.management_trunk in now:
        why = f"a device named {node.management_trunk} already exists"
        advice = "If that is your own bond on these NICs, delete `bond`. Otherwise, give the bond an unused name."
    elif missing := [name for name in ((old.top,) if old.bond else old.devices) if name not in now]:
        why = f"there is no interface {missing[0]}"
        advice = "Compare `bond` and `management_nic` with the output of `ip -br addr` on the host."
    else:
        return
    raise RefusedError(node.name, f"the bond on the management NIC cannot be configured: {why}", advice=advice)


def refuse_change(node: Node, old: Stack, new: Stack, now: Mapping[str, Device], kept: Keeper) -> None:
    """Raise RefusedError if the change would take a device away from the owner or from the cluster."""
    for why, advice in _obstacles(old, new, now, kept):
        raise RefusedError(node.name, f"the bond on the management NIC cannot be configured: {why}", advice=advice)


def _obstacles(old: Stack, new: Stack, now: Mapping[str, Device], kept: Keeper) -> Iterator[tuple[str, str]]:
    """Yield each obstacle to the change, together with the advice for it."""
    joining = [now[nic] for nic in new.nics if nic in now and not (old.bond and nic in old.nics)]
    for nic in joining:
        yield from _member_obstacles(nic, old)
    if old.port in now and now[old.port].master not in {"", old.bridge}:
        yield f"{old.port} is a member of {now[old.port].master}", _BY_HAND
    if new.bridge and not old.bridge and new.bridge in now:
        yield f"a device named {new.bridge} already exists", "Set `bridge` to an unused name."
    parents = {*reconfigured_devices(old, new), *(nic.name for nic in joining)}
    if on_top := [one.name for one in now.values() if one.below in parents and one.name not in old.devices]:
        advice = (
            "Undo the edit, or first remove these interfaces. meshctl removes its own when you delete their `vlan` "
            "or their network from the topology and run bootstrap."
        )
        yield f"{', '.join(on_top)} would lose the parent interface", advice
    if kept.obstacle:
        yield kept.obstacle, _BY_HAND


def _member_obstacles(nic: Device, old: Stack) -> Iterator[tuple[str, str]]:
    other_nic = "or list a different NIC in `bond`."
    if nic.kind in {"bond", "bridge", "openvswitch", "vlan"}:
        yield f"{nic.name} is not a NIC, but has the type {nic.kind}", "List only physical NICs in `bond`."
    if nic.master and nic.name != old.port:
        yield f"{nic.name} is already a member of {nic.master}", f"Take it out of {nic.master}, {other_nic}"
    if nic.addresses and nic.name != old.top:
        yield (
            f"{nic.name} would lose the address {min(nic.addresses)}",
            f"Remove the address from {nic.name} and from the host's network configuration, {other_nic}",
        )
