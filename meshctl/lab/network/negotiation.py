"""Make the NICs of a PC negotiate their links, which veth devices do not.

A NIC has no carrier while it is down, and for some seconds after it is brought up or its MTU changes. The NIC at the
other end of a cable has none either. The host's supervisor runs this.
"""

import asyncio
import json
from collections.abc import AsyncGenerator
from contextlib import aclosing

from meshctl.lab.names import host_namespace, lab_namespace
from meshctl.lab.network import wiring
from meshctl.lab.network.holds import Hold
from meshctl.lab.network.kernelnet import LinkState, change_socket, link_states, request_link_states
from meshctl.lab.network.netns import acall_in
from meshctl.lab.plan import HostPlan, LabPlan, NicPlan, PcPlan
from meshctl.lab.proc import ip_batch, run


def restarts_link(before: LinkState | None, after: LinkState) -> bool:
    """Return whether a change of a NIC interrupts its link. Drivers such as igc and ixgbe restart for a new MTU."""
    return before is None or (before.up, before.mtu) != (after.up, after.mtu)


async def follow(lab: LabPlan, host: HostPlan, pc: PcPlan) -> None:
    """Give and take the carriers of the host's NICs, until the task is cancelled."""
    nics = await _nics_by_index(lab, host)
    known: dict[int, LinkState] = {}
    running: dict[int, asyncio.Task[None]] = {}
    async with aclosing(_changes(lab, host)) as changes, asyncio.TaskGroup() as group:
        async for state in changes:
            if state.interface in nics and restarts_link(known.get(state.interface), state):
                known[state.interface] = state
                if state.interface in running:
                    running[state.interface].cancel()
                running[state.interface] = group.create_task(_negotiate(lab, nics[state.interface], pc, up=state.up))


async def _nics_by_index(lab: LabPlan, host: HostPlan) -> dict[int, NicPlan]:
    """Return the host's NICs by their interface index, which a host cannot change as it can a name."""
    output = await run(["ip", "-n", host_namespace(lab.name, host.name), "-d", "-j", "link", "show", "type", "veth"])
    indexes = {link["address"]: link["ifindex"] for link in json.loads(output) if link}
    return {indexes[nic.mac]: nic for nic in host.nics if nic.mac in indexes}


async def _changes(lab: LabPlan, host: HostPlan) -> AsyncGenerator[LinkState, None]:
    """Yield the current state of each of the host's links, and then every change."""
    with await acall_in(host_namespace(lab.name, host.name), change_socket) as events:
        request_link_states(events)
        while True:
            for state in link_states(await asyncio.get_running_loop().sock_recv(events, 1 << 16)):
                yield state


async def _negotiate(lab: LabPlan, nic: NicPlan, pc: PcPlan, *, up: bool) -> None:
    await wiring.set_hold(lab, [nic.panel], Hold.NEGOTIATING, held=True)
    if up:
        await asyncio.sleep(pc.carrier_seconds)
        await release(lab, nic, pc, Hold.NEGOTIATING)


async def release(lab: LabPlan, nic: NicPlan, pc: PcPlan | None, hold: Hold) -> None:
    """Give a NIC its carrier back. With spanning tree, return when the LAN's switch forwards its frames again."""
    if not (pc and pc.blocking_seconds and nic.bridge == "management"):
        await wiring.set_hold(lab, [nic.panel], hold, held=False)
        return
    await ip_batch(lab_namespace(lab.name), [f"link set {nic.panel} nomaster"])
    await wiring.set_hold(lab, [nic.panel], hold, held=False)
    await asyncio.sleep(pc.blocking_seconds)
    await ip_batch(lab_namespace(lab.name), [f"link set {nic.panel} master {nic.bridge}"])
