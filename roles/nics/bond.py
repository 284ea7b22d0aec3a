"""Put the management NIC into a bond, change that bond, and remove it. The host rolls back what cuts it off.

As for the bridge, meshctl does not edit the operator's configuration of the NIC. A bridge on top of the bond stays in
place during each change, so the instances keep their ports.
"""

import asyncio
from collections.abc import Mapping, Sequence
from pathlib import Path

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import RolledBackError
from meshctl.host.base import Files, Host
from meshctl.services.network import bonds, deadman, hotplug
from meshctl.services.network.lan_bond import CreatedBond
from meshctl.services.systemd.removal import present
from meshctl.topology import Node

from . import bond_refusals, lan
from .parse import Device
from .stack import PATTERNS, Stack, reconfigured_devices, stack_files

SCRIPT = lan.FUNCTIONS + Path(__file__).with_name("bond.sh").read_bytes()

LACP_TIMEOUT = 95
"""The seconds for which a switch may keep using a port that has stopped sending LACP packets.

IEEE 802.1AX has a long timeout of 90 s, followed by a short one of 3 s. A NIC that the host shares with a BMC keeps its
carrier when it leaves the bond, so a connection before that time does not prove that the host stays reachable.
"""

_LACP_DEADLINE = LACP_TIMEOUT + 25.0


async def converge(node: Node, host: Host, cluster: Cluster, created: CreatedBond | None) -> None:
    """Give the host the bond and the bridge of its topology. `created` is the bond that it has now.

    Raises RefusedError before any change if the host's network setup does not allow the change.
    """
    now, bridge = await lan.read_devices(host), await _created_bridge(host)
    if node.bond is None and node.management_nic == bridge:
        return  # The topology has taken over the bridge as the owner's, together with what is below it.
    old = Stack(created.installed_nic if created else node.installed_nic, created, bridge)
    bond_refusals.refuse_edit(node, old, now)
    new = Stack(old.installed_nic, _wanted_bond(node, old, now), bridge or node.management_bridge)
    if new == old and _is_in_effect(new, now):
        return
    kept = await lan.read_keeper(host, old.top)
    bond_refusals.refuse_change(node, old, new, now, kept)
    await _change(host, cluster, old, new, stack_files(new, now[old.top], kept))
    if new.bond and kept.program == "ifupdown":
        await hotplug.track_removal(host, new.nics)


async def remove(host: Host, cluster: Cluster, created: CreatedBond) -> None:
    """Delete the bond and any bridge on it, and return the host's addresses to the first NIC."""
    old = Stack(created.installed_nic, created, await _created_bridge(host))
    await _change(host, cluster, old, Stack(created.installed_nic), {})


async def problems(cluster: Cluster) -> list[Problem]:
    """Return a problem for each host that lacks its bond. The role nics_bond checks the members and the switch."""
    nodes = [node for node in cluster.topology.nodes if node.bond]
    looks = await asyncio.gather(*(lan.read_devices(cluster.host(node)) for node in nodes))
    return [
        Problem(
            node.name, f"the bond's interface {node.management_nic} does not exist", node.management_nic,
            "no such interface", "ip -br link",
            bootstrap_first("Run bootstrap to create the bond, which takes over the host's address."),
        )
        for node, now in zip(nodes, looks, strict=True)
        if node.management_nic not in now
    ]  # fmt: skip


async def _created_bridge(host: Host) -> str | None:
    return next((bridge for bridge, _ in await lan.created_bridges(host)), None)


def _wanted_bond(node: Node, old: Stack, now: Mapping[str, Device]) -> CreatedBond | None:
    """Return the topology's bond. It keeps the MAC address and the MTU that the host had before it was created."""
    if node.bond is None:
        return None
    options = bonds.bond_options(node.bond)
    if node.bond.mode == "active-backup":
        # A port that has just got its carrier back may be blocked by spanning tree, so only a faster one takes over.
        options += (("primary_reselect", "better"),)
    mac, mtu = (old.bond.mac, old.bond.mtu) if old.bond else (now[old.port].mac, now[old.nics[0]].mtu)
    return CreatedBond(node.management_nic, mac, mtu, node.bond.nics, options)


def _is_in_effect(stack: Stack, now: Mapping[str, Device]) -> bool:
    """Return whether the kernel has the bond and the bridge with their ports. A NIC that is absent does not count."""
    if stack.bond is None or stack.port not in now or now[stack.bond.name].bond_mode != stack.bond.mode:
        return False
    joined = all(now[nic].master == stack.bond.name for nic in stack.nics if nic in now)
    return joined and now[stack.port].master == (stack.bridge or "")


async def _change(host: Host, cluster: Cluster, old: Stack, new: Stack, files: Files) -> None:
    """Replace one stack of devices with another under the protection of the dead-man switch."""
    now, existing = await lan.read_devices(host), await present(host, *PATTERNS)
    leaves_lacp = await _leaves_lacp_group(host, old, new)
    arguments = [
        "ifupdown" if lan.HOOK in {*existing, *files} else "networkd",
        lan.awaited_addresses(now.get(old.top)),
        str(LACP_TIMEOUT if leaves_lacp else 0),
        *_device_arguments(old, new, now),
        *(path for path in existing if path not in files),
    ]
    deadline = deadman.deadline(cluster.topology, _LACP_DEADLINE if leaves_lacp else deadman.OUTAGE_DEADLINE)
    names = {*old.devices, *new.devices, old.installed_nic}
    try:
        async with deadman.guarded(host, {*existing, *files}, names, deadline=deadline) as guard:
            await host.put(files)
            await guard.detach(SCRIPT, arguments, reason=_reason(old, new))
    except RolledBackError as error:
        error.advice = _group_advice(old) if leaves_lacp else f"{_port_advice(new)} {error.advice}"
        raise


async def _leaves_lacp_group(host: Host, old: Stack, new: Stack) -> bool:
    """Return whether the change ends LACP on ports on which the switch answers it."""
    if old.bond is None or (new.bond and new.bond.mode == "802.3ad"):
        return False
    states = await bonds.read_states(host, {old.bond.name: old.nics})
    return any(state.has_partner for state in states.values())


def _device_arguments(old: Stack, new: Stack, now: Mapping[str, Device]) -> list[str]:
    """Return the arguments of bond.sh from TOP to SETTINGS, each of which is a space-separated list."""
    changed = reconfigured_devices(old, new)
    lists: Sequence[Sequence[str]] = (
        [new.top],
        changed[::-1],
        [name for name in reversed(old.devices) if name not in (*old.nics, *new.devices)],
        [nic for nic in old.nics if nic not in new.nics],
        [name for name in new.stanzas if name in changed and (name in now or name not in new.nics)],
        [nic for nic in new.nics if nic in now],
        [new.bond.name] if new.bond else [],
        _new_settings(old, new, now),
    )
    return [" ".join(words) for words in lists]


def _new_settings(old: Stack, new: Stack, now: Mapping[str, Device]) -> list[str]:
    """Return the MAC address and the options for a bond that exists with other options, or else an empty list."""
    if old.bond is None or new.bond is None or new.bond.name not in now:
        return []
    if old.bond.options == new.bond.options and now[new.bond.name].bond_mode == new.bond.mode:
        return []
    return [new.bond.mac, *new.bond.arguments]


def _reason(old: Stack, new: Stack) -> str:
    if new.bond is None:
        return f"{new.installed_nic} takes the place of {old.port} again, and the host's addresses are on {new.top}"
    members = ", ".join(new.nics)
    return f"{members} form the bond {new.bond.name} in mode {new.bond.mode}, and the host's addresses are on {new.top}"


def _group_advice(old: Stack) -> str:
    return (
        f"The switch has the ports of {', '.join(old.nics)} in an LACP group, and may block them without LACP. "
        "Delete that group on the switch first; the bond then keeps working through one member. "
        "Then run the command again."
    )


def _port_advice(new: Stack) -> str:
    advice = f"Check that the switch ports of {', '.join(new.nics)} are in the same LAN and carry the same VLANs."
    if new.bond and dict(new.bond.options).get("min_links", "1") != "1":
        advice += " With `min_links`, the bond has no carrier until the switch has joined that many ports by LACP."
    return advice
