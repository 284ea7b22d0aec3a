"""Put the management NIC into a bridge when instances also use it, for the uplink or for a `lan` network.

meshctl does not edit the operator's configuration of the NIC. It adds files that make systemd-networkd or ifupdown
apply that configuration to the bridge instead.
"""

import asyncio
from collections.abc import Mapping
from ipaddress import ip_address
from pathlib import Path

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.services.network import deadman, hotplug
from meshctl.services.parsing import parse_output
from meshctl.services.templates import environment
from meshctl.topology import Node

from .parse import Device, Keeper, devices, keeper

LINKS = ("ip", "-j", "-d", "addr", "show")
DIRECTORY = "/etc/systemd/network"
NETDEV = f"{DIRECTORY}/05-meshctl.netdev"
PORT = f"{DIRECTORY}/05-meshctl.network"
"""The .network file that makes the management NIC a bridge port.

It overrides the operator's file for that NIC, because systemd-networkd uses the first matching file in name order.
"""
DROP_IN = "meshctl.conf"
INTERFACES = "/etc/network/interfaces.d/meshctl-lan"
HOOK = "/etc/network/if-pre-up.d/meshctl-lan"

PATTERNS = (NETDEV, PORT, f"{DIRECTORY}/*.network.d/{DROP_IN}", INTERFACES, HOOK)
"""The shell patterns of the bridge's files."""

FUNCTIONS = Path(__file__).with_name("moving.sh").read_bytes()
SCRIPT = FUNCTIONS + Path(__file__).with_name("bridge.sh").read_bytes()
_NAMES = ("sh", "-c", 'sed -n "s/^# bridge //p" "$@" 2>/dev/null; :', "names", NETDEV, HOOK)
_KEEPER = Path(__file__).with_name("keeper.sh").read_text()
_BRIDGES = {"bridge", "openvswitch"}
_TEMPLATES = environment(__package__)


async def converge(node: Node, host: Host, cluster: Cluster) -> None:
    """Put the management NIC into the bridge, and move the NIC's addresses to the bridge.

    The host rolls the change back unless a new SSH connection confirms it. Raises RefusedError, before creating the
    bridge, if the host's network setup does not allow the change to be made and undone safely.
    """
    bridge, nic = node.management_bridge, node.management_nic
    if bridge is None:
        return
    now = await read_devices(host)
    if nic not in now:
        return
    if now[nic].master == bridge:
        await _update_stanzas(host, now[nic], bridge)
        return
    kept = await read_keeper(host, nic)
    _refuse(host, now, nic, bridge, kept)
    files = bridge_files(nic, bridge, now[nic], kept)
    deadline = deadman.deadline(cluster.topology, deadman.OUTAGE_DEADLINE)
    async with deadman.guarded(host, files, {nic, bridge}, deadline=deadline) as guard:
        await host.put(files)
        reason = f"instances also use {nic}, so the NIC and its addresses move to the bridge {bridge}"
        await guard.detach(SCRIPT, ["create", kept.program, bridge, nic, awaited_addresses(now[nic])], reason=reason)


async def _update_stanzas(host: Host, port: Device, bridge: str) -> None:
    """Update the interfaces file of a bridge that an earlier version has created. This changes no link."""
    if await host.read(INTERFACES) is None:
        return
    if await host.put({INTERFACES: bridge_files(port.name, bridge, port, Keeper("ifupdown"))[INTERFACES]}):
        await hotplug.track_removal(host, [port.name])


def awaited_addresses(device: Device | None) -> str:
    """Return the addresses of a device, one of which must appear on the device that replaces it, for `bridge.sh`.

    IPv6 addresses count only without IPv4, because they depend on router advertisements and may change. dhcpcd
    assigns a link-local address when it gets no lease, so such an address never counts.
    """
    addresses = sorted(one for one in (device.addresses if device else ()) if not ip_address(one).is_link_local)
    return " ".join([address for address in addresses if ":" not in address] or addresses)


async def problems(cluster: Cluster) -> list[Problem]:
    """Return a problem for each management NIC that is not in its configured bridge."""
    nodes = [node for node in cluster.topology.nodes if node.management_bridge]
    looks = await asyncio.gather(*(read_devices(cluster.host(node)) for node in nodes))
    return [
        Problem(
            node.name, f"{node.management_nic} is not in the bridge {node.management_bridge}",
            f"a port of {node.management_bridge}",
            now[node.management_nic].master or "in no bridge",
            f"ip link show {node.management_nic}",
            bootstrap_first("Run bootstrap to create the bridge, which takes over the host's address."),
        )
        for node, now in zip(nodes, looks, strict=True)
        if node.management_nic in now and now[node.management_nic].master != node.management_bridge
    ]  # fmt: skip


async def read_devices(host: Host) -> Mapping[str, Device]:
    """Return the host's interfaces, keyed by name."""
    return parse_output(host.name, LINKS, devices, (await host.query(LINKS)).stdout)


async def created_bridges(host: Host) -> list[tuple[str, str]]:
    """Return the (bridge, port) pairs that meshctl's files on the host record."""
    lines = (await host.query(_NAMES)).stdout.splitlines()
    return [(bridge, nic) for bridge, _, nic in (line.partition(" ") for line in lines)]


async def read_keeper(host: Host, nic: str) -> Keeper:
    """Return the program and the file that configure an interface."""
    argv = ["sh", "-c", _KEEPER, "keeper", nic]
    return parse_output(host.name, argv, keeper, (await host.query(argv)).stdout)


def _refuse(host: Host, now: Mapping[str, Device], nic: str, bridge: str, kept: Keeper) -> None:
    on_top = [device.name for device in now.values() if device.below == nic]
    by_hand = "Create a bridge with the host's address yourself, and set it as `management_nic` and `uplink.nic`."
    if now[nic].kind in _BRIDGES:
        why, advice = f"{nic} is already a bridge", "Remove `uplink.bridge`; instances can use the existing bridge."
    elif now[nic].master and kept.file == PORT:
        why, advice = f"meshctl has put {nic} into {now[nic].master}", f"Keep that name: `bridge: {now[nic].master}`."
    elif now[nic].master:
        why, advice = f"{nic} is already a member of {now[nic].master}", f"Set {now[nic].master} as `uplink.nic`."
    elif bridge in now:
        why, advice = f"a device named {bridge} already exists", "Set `uplink.bridge` to an unused name."
    elif on_top:
        why, advice = f"{', '.join(on_top)} would lose the parent NIC", by_hand
    elif kept.obstacle:
        why, advice = kept.obstacle, by_hand
    else:
        return
    raise RefusedError(host.name, f"{nic} can't become a port of the bridge {bridge}: {why}", advice=advice)


def bridge_files(nic: str, bridge: str, now: Device, kept: Keeper) -> Files:
    """Return the files that put the NIC into the bridge. The bridge gets the MAC address of `now`."""

    def render(template: str, mode: int = 0o644) -> File:
        return text(_TEMPLATES.get_template(template).render(nic=nic, bridge=bridge, now=now, kept=kept), mode=mode)

    if kept.program == "ifupdown":
        return {INTERFACES: render("lan.interfaces.j2"), HOOK: render("lan.hook.j2", 0o755)}
    owner = f"{DIRECTORY}/{Path(kept.file).name}.d/{DROP_IN}"
    return {NETDEV: render("lan.netdev.j2"), PORT: render("lan.port.j2"), owner: render("lan.owner.j2")}
