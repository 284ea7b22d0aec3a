"""Cut a host off from the other hosts with a packet filter, while it stays reachable from the controller.

A timer on the host removes the filter if meshctl is killed. Nothing is written to disk, so a reboot also removes it.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager

from meshctl.host.base import Host
from meshctl.topology import Node, Topology

_TABLE, _UNIT = "table inet meshctl-drill", "meshctl-reconnect"
_REMOVE = f"add {_TABLE}; delete {_TABLE}"
_DISARM = f"systemctl stop {_UNIT}.timer 2>/dev/null"
_ARM = (
    f"{_DISARM}; exec systemd-run -q --collect --unit={_UNIT} --on-active=$1 --timer-property=AccuracySec=100ms "
    f"nft '{_REMOVE}'"
)


def ruleset(topology: Topology, node: Node) -> str:
    """Return the nftables table that drops all of a host's traffic in the mesh, and all pings."""
    inward, outward = (" ".join(_drops(topology, node, *words)) for words in (("i", "saddr"), ("o", "daddr")))
    return (
        f"{_TABLE} {{ chain inward {{ type filter hook prerouting priority -300; {inward} }}; "
        f"chain outward {{ type filter hook postrouting priority -300; {outward} }}; }}"
    )


def _drops(topology: Topology, node: Node, direction: str, address: str) -> Iterator[str]:
    """Yield the rules for one direction. On the management NIC, only pings and the other hosts are dropped.

    Healing would give a host that answers pings there more time than a lost one.
    """
    yield "icmp type echo-request drop; icmpv6 type echo-request drop;"
    yield from (f'{direction}ifname "{nic}" drop;' for nic in dict.fromkeys(port.nic for port in node.own_ports))
    loopbacks = (one for peer in topology.nodes if peer != node for one in (peer.loopback, peer.loopback6) if one)
    for one in dict.fromkeys((*map(str, loopbacks), *(port.peer_ip for port in node.lan_ports if port.peer_ip))):
        yield f"{'ip6' if ':' in one else 'ip'} {address} {one} drop;"


@asynccontextmanager
async def isolated(topology: Topology, host: Host, seconds: int) -> AsyncIterator[None]:
    """Keep a host cut off while the block runs, but for at most `seconds`."""
    try:
        await host.safeguard(["sh", "-c", _ARM, "sh", host.patience(seconds)])
        await host.run(["nft", ruleset(topology, topology.node(host.name))], reason="certify cuts this host off")
        yield
    finally:
        await asyncio.shield(host.safeguard(["sh", "-c", f"nft '{_REMOVE}' && {{ {_DISARM}; :; }}"]))
