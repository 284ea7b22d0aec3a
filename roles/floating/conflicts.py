"""Refuse a floating address that is outside the management network or already in use."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.floating import holders
from meshctl.services.network import arp
from meshctl.services.parsing import parse_output
from meshctl.topology import Node
from meshctl.topology.site import Floating

from . import files, parse

_CHOOSE = "Set `floating` to a free address in the management network, outside the DHCP server's pool."


async def refuse_unusable(cluster: Cluster, floating: Floating) -> None:
    """Check the address on the hosts that are not configured for it yet. Raise RefusedError if it cannot be used."""
    configs = await cluster.each(lambda _node, host: host.read(files.CONFIG))
    configured = {name for name, config in configs.items() if floating.prefix in (config or "").split()}
    new = [node for node in cluster.topology.nodes if not node.witness and node.name not in configured]
    if not new:
        return
    if foreign := [name for name in await holders(cluster) if name not in configured]:
        raise RefusedError(foreign[0], f"this host already uses the address {floating.address}", advice=_CHOOSE)
    interfaces = [await _attached_interface(node, cluster.host(node), floating) for node in new]
    if not configured:
        await _refuse_answer(cluster.host(new[0]), interfaces[0], str(floating.address))


async def _attached_interface(node: Node, host: Host, floating: Floating) -> str:
    """Return the interface in the address's network. On a new host this is the NIC, without bond or bridge."""
    argv = ["ip", f"-{floating.address.version}", "-j", "route", "show", "match", str(floating.address)]
    attached = parse_output(host.name, argv, parse.attached_networks, (await host.query(argv)).stdout)
    for name in (node.management_device, node.management_nic, node.installed_nic):
        network = attached.get(name)
        if network and floating.address not in {network.network_address, network.broadcast_address}:
            return name
    raise RefusedError(
        node.name,
        f"the floating address {floating.address} is not a host address in the network of {node.management_device}",
        advice=f"{_CHOOSE} All hosts except a witness must be in that network.",
    )


async def _refuse_answer(host: Host, interface: str, address: str) -> None:
    result = await arp.probe_addresses(host, interface, [address], 1)
    if result.status == arp.ANSWERED:
        mac = result.stdout.strip().rpartition(" ")[2]
        raise RefusedError(host.name, f"another device ({mac}) already uses the address {address}", advice=_CHOOSE)
    if result.status != arp.SILENT:
        what = f"cannot check whether {address} is free: {result.stderr.strip()}"
        raise HostError(host.name, what, advice=f"Check that the interface is up: ip link show {interface}")
