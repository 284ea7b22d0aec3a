"""Unplug, reconnect and rearrange the cables of a lab."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace

from meshctl.lab.errors import LabError
from meshctl.lab.locks import locked
from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network import negotiation, plugs, wiring
from meshctl.lab.network.holds import Hold
from meshctl.lab.network.mute import mute, unmute
from meshctl.lab.plan import CablePlan, HostPlan, LabPlan, NicPlan, PcPlan
from meshctl.lab.proc import ip_batch
from meshctl.lab.running import existing_plan


def split_end(end: str) -> tuple[str, str | None]:
    """Split `node1` or `node1:eth1` into the host and the optional NIC."""
    node, _, nic = end.partition(":")
    return node, nic or None


def cables_between(lab: LabPlan, a: str, b: str) -> list[CablePlan]:
    """Return all cables between two ends (`HOST` or `HOST:NIC`). Raise LabError if there are none."""
    found = [c for c in lab.cables if c.joins(*split_end(a)) and c.joins(*split_end(b)) and a != b]
    if not found:
        known = ", ".join([*map(str, lab.cables), *(f"HOST <-> {switch.bridge}" for switch in lab.switches)])
        raise LabError(f"lab {lab.name} has no cable between {a} and {b}", advice=f"The lab's cables are {known}.")
    return found


async def cut(name: str, a: str, b: str) -> list[str]:
    """Unplug every cable between two ends (`HOST` or `HOST:NIC`), and return the names of the cables.

    Both hosts lose the carrier. If one end is a mesh switch (`switch1`), the host is unplugged from that switch.
    """
    lab = existing_plan(name)
    if ends := _switch_ports(lab, a, b):
        await _replug(lab, lambda now: plugs.unplug_ports(now, ends))
        return _switch_cable_names(lab, ends)
    return [str(cable) for cable in await _set_cable_state(name, a, b, "down")]


async def cut_silently(name: str, a: str, b: str, *, one_way: bool = False) -> list[str]:
    """Drop all packets on the cables between two ends without removing the carrier.

    With `one_way`, only packets from `a` to `b` are dropped. Between a host and a mesh switch, only packets from the
    host are dropped.
    """
    lab = existing_plan(name)
    if ends := _switch_ports(lab, a, b):
        await mute(name, ends)
        return _switch_cable_names(lab, ends)
    cables = cables_between(await _current_plan(lab), a, b)
    near = split_end(a)[0]
    await mute(name, [end[2] for c in cables for end in (c.a, c.b) if not one_way or end[0] == near])
    return [str(cable) for cable in cables]


async def heal(name: str, a: str, b: str) -> list[str]:
    """Repair the cables between two endpoints, whether they were unplugged or were silently dropping packets.

    A NIC regains its carrier if the host at the other end is powered on. The NICs of PCs negotiate first.
    """
    lab = existing_plan(name)
    if ends := _switch_ports(lab, a, b):
        await _replug(lab, lambda now: plugs.restore_ports(now, ends, plugs.planned_plugs(lab)))
        await unmute(name, ends)
        return _switch_cable_names(lab, ends)
    await asyncio.sleep(max(host.pc.carrier_seconds if host.pc else 0 for host in lab.hosts))
    cables = await _set_cable_state(name, a, b, "up")
    await unmute(name, [end[2] for cable in cables for end in (cable.a, cable.b)])
    return [str(cable) for cable in cables]


async def renegotiate(name: str, ends: Sequence[str], seconds: float | None = None) -> None:
    """Take the links of NICs (`HOST:NIC`, or `HOST` for all its mesh NICs) away, and return when they are back.

    `seconds` defaults to the time that the NIC of a PC needs for its carrier.
    """
    lab = existing_plan(name)
    nics = [found for end in ends for found in _named_nics(lab, end)]
    await wiring.set_hold(lab, [nic.panel for _, nic in nics], Hold.RESET, held=True)
    try:
        await asyncio.sleep((nics[0][0].pc or PcPlan()).carrier_seconds if seconds is None else seconds)
    finally:
        await asyncio.gather(*(negotiation.release(lab, nic, host.pc, Hold.RESET) for host, nic in nics))


def _named_nics(lab: LabPlan, end: str) -> list[tuple[HostPlan, NicPlan]]:
    node, name = split_end(end)
    host = lab.host(node)
    found = [(host, nic) for nic in host.nics if nic.name == name or (name is None and nic.name in host.mesh)]
    if not found:
        known = ", ".join(f"{node}:{nic.name}" for nic in host.nics)
        missing = f"NIC {name}" if name else "mesh NICs"
        raise LabError(f"{node} of lab {lab.name} has no {missing}", advice=f"The NICs of {node} are {known}.")
    return found


def _switch_ports(lab: LabPlan, a: str, b: str) -> list[str]:
    """Return the patch panel ports that connect a host to a switch, or [] if neither `a` nor `b` is a switch."""
    for end, switch in ((a, b), (b, a)):
        node, nic = split_end(end)
        ends = [
            panel
            for one in lab.switches
            if one.bridge == switch
            for host, name, panel in one.plugs
            if host == node and nic in (None, name)
        ]
        if ends:
            return ends
    return []


def _switch_cable_names(lab: LabPlan, ends: Sequence[str]) -> list[str]:
    names = {panel: f"{host}:{nic} <-> {switch.bridge}" for switch in lab.switches for host, nic, panel in switch.plugs}
    return [names[end] for end in ends]


async def _current_plan(lab: LabPlan) -> LabPlan:
    """Return the lab's plan with the current cabling instead of the configured cabling."""
    return replace(lab, cables=tuple(plugs.cables(lab, plugs.current_plugs(lab, await wiring.links(lab.name)))))


async def _set_cable_state(name: str, a: str, b: str, state: str) -> list[CablePlan]:
    lab = existing_plan(name)
    cables = cables_between(await _current_plan(lab), a, b)
    await ip_batch(lab_namespace(name), [f"link set {cable.bridge} {state}" for cable in cables])
    await wiring.update_carriers(lab)
    return cables


async def connect(name: str, a: str, b: str) -> None:
    """Connect two NICs (`HOST:NIC`) with a cable, and unplug their old cables. The NICs may be on the same host."""
    lab = existing_plan(name)
    ends = panel_end(lab, a), panel_end(lab, b)
    await _replug(lab, lambda now: plugs.connect_ports(now, *ends))


async def swap(name: str, a: str, b: str) -> None:
    """Swap the cables of two NICs (`HOST:NIC`)."""
    lab = existing_plan(name)
    ends = panel_end(lab, a), panel_end(lab, b)
    await _replug(lab, lambda now: plugs.swap_ports(now, *ends))


async def share(name: str, ends: Sequence[str]) -> None:
    """Plug the given NICs (`HOST:NIC`) into one switch."""
    lab = existing_plan(name)
    together = [panel_end(lab, end) for end in ends]
    await _replug(lab, lambda now: plugs.connect_to_switch(now, together)[0])


async def restore(name: str) -> None:
    """Reconnect all cables as the topology describes. Simulated cable faults are not repaired."""
    lab = existing_plan(name)
    await _replug(lab, lambda _: plugs.planned_plugs(lab))


def panel_end(lab: LabPlan, end: str) -> str:
    """Return the patch panel port of a mesh NIC (`HOST:NIC`). Raise LabError for any other NIC."""
    node, nic = split_end(end)
    host = lab.host(node)
    if nic not in host.mesh:
        known = ", ".join(f"{node}:{one}" for one in host.mesh)
        raise LabError(f"{end} is not a mesh NIC in lab {lab.name}", advice=f"The mesh NICs of {node} are {known}.")
    return host.nic(nic).panel


async def _replug(lab: LabPlan, change: Callable[[plugs.Plugs], plugs.Plugs]) -> None:
    async with locked(paths(lab.name).panel_lock, "the patch panel", wiring.PANEL_SECONDS):
        present = await wiring.links(lab.name)
        before = plugs.current_plugs(lab, present)
        after = change(before)
        switches = {bridge: number for number, bridge in enumerate(after, 3) if bridge not in before}
        lines = [f"link add {new} up {wiring.SWITCH.format(f'02:6d:65:73:68:{n:02x}')}" for new, n in switches.items()]
        deletions = [f"link delete {bridge}" for bridge in before if bridge not in after]
        await ip_batch(lab_namespace(lab.name), [*lines, *plugs.move_commands(before, after, present), *deletions])
        await wiring.update_carriers_locked(lab)
