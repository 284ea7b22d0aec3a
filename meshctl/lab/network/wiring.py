"""Manage the lab's network namespace, with the management and uplink bridges and a virtual patch panel.

Every NIC of a host is one end of a veth pair. The other end, called the patch panel port or panel end, is in this
namespace. The ports of a host with its own kernel are tap devices instead. A cable is a bridge with exactly two ports.
The state of the cabling is stored only in the kernel.

* The ports of a powered-off host do not exist, so the bridges' aliases record the cabling
  (`meshctl.lab.network.plugs`).
* A cut cable is a bridge that is down.
* A port is up, and its host sees a carrier, if the cable is intact and the far host is on, or if the port is
  connected to a switch. A NIC that negotiates holds both ends of its cable down (`meshctl.lab.network.holds`).
"""

import json
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from meshctl.lab.locks import locked
from meshctl.lab.names import NETNS, host_namespace, lab_namespace, paths
from meshctl.lab.network.holds import Hold, hold_commands, holds_of
from meshctl.lab.network.kernelnet import stop_tx_offload
from meshctl.lab.network.netns import acall_in
from meshctl.lab.network.plugs import Plugs, alias_commands, bridge_of, current_plugs, is_switch, planned_plugs
from meshctl.lab.plan import CABLE_MTU, HostPlan, LabPlan, NicPlan
from meshctl.lab.proc import ip_batch, run

# A cable forwards all frames, including LLDP and LACP. The kernel filters only STP, pause and similar (bits 0 to 2).
_CABLE = "type bridge stp_state 0 forward_delay 0 mcast_snooping 0 ageing_time 0 group_fwd_mask 0xfff8"
SWITCH = "address {} type bridge stp_state 0 forward_delay 0 mcast_snooping 0"
"""The `ip link add` options for a bridge that simulates a switch, with a placeholder for a fixed MAC address.

Without a fixed address, a bridge adopts the MAC address of one of its ports. The gateway's MAC address could then
change when a host boots. OVN would keep using the old address (MAC_Binding), and the uplink would fail for minutes.
"""
PANEL_SECONDS = 10


async def build(lab: LabPlan) -> None:
    """Create the lab's namespace and bridges. Existing bridges are not changed, so simulated cable faults persist."""
    namespace = lab_namespace(lab.name)
    if not (NETNS / namespace).exists():
        await run(["ip", "netns", "add", namespace])
        await acall_in(namespace, _isolate)
    present = await links(lab.name)
    switches = {"management": "02:6d:65:73:68:01", "uplink": "02:6d:65:73:68:02"}
    bridges = {name: SWITCH.format(address) for name, address in switches.items()} | {
        cable.bridge: _CABLE for cable in lab.cables
    }
    bridges |= {switch.bridge: SWITCH.format(f"02:6d:65:73:68:{n:02x}") for n, switch in enumerate(lab.switches, 0x80)}
    new = [name for name in bridges if name not in present]
    await ip_batch(namespace, ["link set lo up", *(f"link add {name} up {bridges[name]}" for name in new)])
    await ip_batch(
        namespace, alias_commands({bridge: ends for bridge, ends in planned_plugs(lab).items() if bridge in new})
    )
    if ":" in lab.controller:
        await acall_in(namespace, lambda: _allow_ipv6("management"))
    outside = "uplink" if any(nic.bridge == "uplink" for host in lab.hosts for nic in host.nics) else "management"
    if lab.gateway6:
        await acall_in(namespace, lambda: _allow_ipv6(outside))
    lines = [f"address replace {lab.controller} dev management"]
    lines += [f"address replace {gateway} dev {outside}" for gateway in (lab.gateway, lab.gateway6) if gateway]
    await ip_batch(namespace, lines)


def _isolate() -> None:
    """Turn off IPv6 on new bridges, IPv4 forwarding, and iptables filtering of bridged packets in this namespace."""
    settings = {"ipv6/conf/default/disable_ipv6": "1", "ipv4/ip_forward": "0"}
    settings |= {f"bridge/bridge-nf-call-{table}": "0" for table in ("iptables", "ip6tables", "arptables")}
    for name, value in settings.items():
        path = Path("/proc/sys/net", name)
        if path.exists():
            path.write_text(value)


def _allow_ipv6(bridge: str) -> None:
    Path(f"/proc/sys/net/ipv6/conf/{bridge}/accept_dad").write_text("0")
    Path(f"/proc/sys/net/ipv6/conf/{bridge}/disable_ipv6").write_text("0")


async def plug_in(lab: LabPlan, host: HostPlan) -> None:
    """Create the host's NICs and connect them. A container also gets a fresh network namespace."""
    await unplug(lab, host)
    namespace = host_namespace(lab.name, host.name)
    if not host.kernel:
        await run(["ip", "netns", "add", namespace])
        await acall_in(namespace, _reset_inherited)
    bridges = bridge_of(current_plugs(lab, await links(lab.name)))
    lines = ["link set lo up"]
    for nic in host.nics:
        lines += _tap_commands(nic) if host.kernel else _veth_commands(nic, namespace)
        lines.append(f"link set {nic.panel} alias {host.name}:{nic.name}")
        bridge = bridges.get(nic.panel, None if nic.name in host.mesh else nic.bridge)
        lines += [f"link set {nic.panel} master {bridge}"] if bridge else []
        if host.pc:
            lines.append(f"link set {nic.panel} group {int(Hold.NEGOTIATING)}")
        elif nic.name not in host.mesh:
            lines.append(f"link set {nic.panel} up")
    await ip_batch(lab_namespace(lab.name), lines)
    if lab.userspace_ovs and not host.kernel:
        await _stop_offloads(lab, host)
    await update_carriers(lab)


def _veth_commands(nic: NicPlan, namespace: str) -> list[str]:
    return [f"link add {nic.panel} mtu {CABLE_MTU} type veth peer name {nic.name} address {nic.mac} netns {namespace}"]


def _tap_commands(nic: NicPlan) -> list[str]:
    return [f"tuntap add {nic.panel} mode tap", f"link set {nic.panel} mtu {CABLE_MTU}"]


async def _stop_offloads(lab: LabPlan, host: HostPlan) -> None:
    """Turn off checksum offload on both veth ends of the uplink NICs, which Incus adds to a userspace OVS bridge."""
    pairs = [nic for nic in host.nics if nic.name not in {host.management_nic, *host.mesh}]

    def stop(nics: list[str]) -> None:
        for nic in nics:
            stop_tx_offload(nic)

    await acall_in(lab_namespace(lab.name), lambda: stop([nic.panel for nic in pairs]))
    await acall_in(host_namespace(lab.name, host.name), lambda: stop([nic.name for nic in pairs]))


def _reset_inherited() -> None:
    """Turn off IP forwarding, as on a newly installed host. A new namespace inherits this machine's setting."""
    Path("/proc/sys/net/ipv4/ip_forward").write_text("0")


async def unplug(lab: LabPlan, host: HostPlan) -> None:
    """Delete the host's NICs and network namespace. This discards its network state, as a power loss would."""
    present = await links(lab.name)
    await ip_batch(lab_namespace(lab.name), [f"link delete {nic.panel}" for nic in host.nics if nic.panel in present])
    namespace = host_namespace(lab.name, host.name)
    if (NETNS / namespace).exists():
        await run(["ip", "netns", "delete", namespace])
    await update_carriers(lab)


async def links(lab: str) -> dict[str, dict[str, Any]]:
    """Return the `ip -j link` entry of every link in the lab's namespace, keyed by name."""
    output = await run(["ip", "-n", lab_namespace(lab), "-j", "link", "show"])
    return {link["ifname"]: link for link in json.loads(output or "[]")}


def is_up(link: dict[str, Any]) -> bool:
    """Return whether the link is administratively up, regardless of its carrier."""
    return "UP" in link["flags"]


async def update_carriers(lab: LabPlan) -> None:
    """Update each NIC's carrier from the state of its cable and the far host. This is safe to call at any time."""
    async with locked(paths(lab.name).panel_lock, "the patch panel", PANEL_SECONDS):
        await update_carriers_locked(lab)


async def update_carriers_locked(lab: LabPlan) -> None:
    """Update each NIC's carrier. The caller must hold the patch panel's lock."""
    present = await links(lab.name)
    mesh = {host.nic(nic).panel for host in lab.hosts for nic in host.mesh}
    await ip_batch(lab_namespace(lab.name), carrier_commands(current_plugs(lab, present), mesh, present))


async def set_hold(lab: LabPlan, ports: Collection[str], hold: Hold, *, held: bool) -> None:
    """Add a hold to patch panel ports or remove it from them, and update the carriers."""
    in_lan = {nic.panel for host in lab.hosts for nic in host.nics if nic.name not in host.mesh}
    async with locked(paths(lab.name).panel_lock, "the patch panel", PANEL_SECONDS):
        present = await links(lab.name)
        lines = hold_commands(ports, hold, present, held=held)
        for port in in_lan.intersection(ports, present):
            lines.append(f"link set {port} {'down' if held or holds_of(present[port]) & ~hold else 'up'}")
        await ip_batch(lab_namespace(lab.name), lines)
        await update_carriers_locked(lab)


def carrier_commands(plugs: Plugs, mesh: Collection[str], present: Mapping[str, dict[str, Any]]) -> list[str]:
    """Return the `ip` commands that set each patch panel port up or down to match the cabling."""
    wanted = dict.fromkeys(sorted(mesh), False)
    ready = {port for port, link in present.items() if not holds_of(link)}
    for bridge, ends in plugs.items():
        whole = bridge in present and is_up(present[bridge])
        wanted |= {end: whole and end in ready and (is_switch(bridge) or _far_end(end, ends, ready)) for end in ends}
    return [
        f"link set {end} {'up' if up else 'down'}"
        for end, up in wanted.items()
        if end in present and is_up(present[end]) != up
    ]


def _far_end(end: str, ends: Collection[str], ready: Collection[str]) -> bool:
    return any(far in ready for far in ends if far != end)
