"""Carry tunnel packets between userspace Open vSwitch and the mesh cables.

Userspace OVS sends and receives tunnel packets only on its own ports, and only for addresses of those ports. The mesh
NICs belong to the kernel, as they do with the kernel datapath. The lab therefore puts a bridge between the two:

    OVS ── lab-tunnels (has the loopback's address) ── lab-underlay ── kernel ── routed over any working cable
                              ▲                                           │
                              └── incoming tunnel packets for this host, redirected from the NIC by nftables

The host's firewall treats the outgoing packets as forwarded traffic, which may not reach tunnel ports. With the kernel
datapath they would be local traffic. They therefore use a different UDP port while the kernel forwards them.

The bridge gets the loopback address only after `lo` has it, so a missing address fails as it would on a real host.
"""

from ipaddress import ip_address
from pathlib import Path
from typing import Any

from meshctl.lab.errors import LabError
from meshctl.lab.names import NETNS, host_namespace
from meshctl.lab.network import ovsdb
from meshctl.lab.network.netns import acall_in
from meshctl.lab.plan import HostPlan, LabPlan
from meshctl.lab.proc import ip_batch, run, wait_until

BRIDGE = "lab-tunnels"
PORT = "lab-underlay"
_BRIDGE_MAC = "02:6d:65:73:68:f0"
_PORT_MAC = "02:6d:65:73:68:f1"
_MTU = 16500
"""The MTU that fits the largest packet that Incus allows for instances, plus the tunnel headers."""
_GATEWAYS = {False: "169.254.109.1", True: "fe80::6d65:7368"}
"""The next-hop addresses through which OVS reaches the kernel, keyed by whether the mesh uses IPv6.

Both addresses are link-local, so they are never routed.
"""
_ROUTE_SECONDS = 5
_TUNNEL_PORTS = "{ 4789, 6081 }"  # VXLAN, Geneve
_GENEVE, _TRANSIT_PORT = 6081, 6080


class Underlay:
    """The bridge, routes and rules that connect one host's OVS tunnels to its mesh NICs.

    An instance is valid until the host's OVS database restarts. The parameter `root` is the path of the host's root
    directory.
    """

    def __init__(self, lab: LabPlan, host: HostPlan, root: Path) -> None:
        self._host = host
        self._loopback = host.loopback
        self._others = [other.loopback for other in lab.hosts if other.tunnel_nics and other.name != host.name]
        self._root = root
        self._run = root / "run/openvswitch"
        self._namespace = host_namespace(lab.name, host.name)
        self._six = ":" in host.loopback
        self._length = 128 if self._six else 32
        self._gateway = _GATEWAYS[self._six]
        self._switch = 0
        self._routed = False
        self._cables: set[int] = set()

    async def converge(self, ovs: ovsdb.Database, links: dict[str, dict[str, Any]]) -> None:
        """Create any missing bridge, address, route or rule. This runs after every change of a device or address."""
        if BRIDGE not in ovs.bridges:
            await ovs.transact(*ovsdb.add_bridge(BRIDGE, _BRIDGE_MAC, PORT, _PORT_MAC, _MTU))
        if BRIDGE not in links or PORT not in links:
            return
        if links[PORT]["ifindex"] != self._switch:  # A restarted ovs-vswitchd has new devices and no routes.
            await self._set_up()
            self._switch, self._routed, self._cables = links[PORT]["ifindex"], False, set()
        if not any(_has(links[name], self._loopback) for name in ("lo", BRIDGE)):
            self._follow_prefix(links["lo"])
        if not await self._sync_address(links):
            return
        if not self._routed:
            await wait_until("Open vSwitch to accept the routes for its tunnels", _ROUTE_SECONDS, self._route)
            self._routed = True
        macs = {self._host.nic(name).mac for name in self._host.tunnel_nics}
        cables = {link["ifindex"]: name for name, link in links.items() if link.get("address") in macs}
        if set(cables) != self._cables:
            await self._redirect_tunnels(list(cables.values()))
            self._cables = set(cables)

    def _follow_prefix(self, lo: dict[str, Any]) -> None:
        """Adopt the loopback prefix that `lo` has, if the cluster's topology has another one than the lab's.

        That is the case after `discover`. A host keeps its number within the prefix, so all addresses shift equally.
        """
        expected = ip_address(self._loopback)
        for found in (ip_address(entry["local"]) for entry in lo.get("addr_info", []) if entry["scope"] == "global"):
            if (found.version, found.packed[-1]) == (expected.version, expected.packed[-1]):
                self._others = [str(ip_address(other) + (int(found) - int(expected))) for other in self._others]
                self._loopback, self._routed, self._cables = str(found), False, set()
                return

    async def _set_up(self) -> None:
        await acall_in(self._namespace, _enable_forwarding)
        address = f"{self._gateway}/{self._length} dev {PORT}" + self._nodad
        lines = [f"link set {BRIDGE} up", f"link set {PORT} up", f"address replace {address}"]
        await ip_batch(self._namespace, lines)

    async def _sync_address(self, links: dict[str, dict[str, Any]]) -> bool:
        """Add the host's loopback address to the bridge if `lo` has that address, and remove it otherwise.

        Return whether both interfaces already had the address. The prefix length is 0, because OVS uses an address as a
        tunnel source only if the gateway is within the address's prefix.
        """
        wanted, there = (_has(links[name], self._loopback) for name in ("lo", BRIDGE))
        if wanted != there:
            options = " noprefixroute" + self._nodad if wanted else ""
            verb = "add" if wanted else "delete"
            await ip_batch(self._namespace, [f"address {verb} {self._loopback}/0 dev {BRIDGE}{options}"])
        return wanted and there

    async def _route(self) -> bool:
        """Add OVS routes that send tunnel packets for the other hosts through the kernel.

        Return False if OVS has not yet detected the address of the bridge.
        """
        pid = (self._run / "ovs-vswitchd.pid").read_text().strip()
        switch = self._run / f"ovs-vswitchd.{pid}.ctl"
        try:
            await ovsdb.command(switch, "tnl/neigh/set", BRIDGE, self._gateway, _PORT_MAC)
            for other in self._others:
                await ovsdb.command(switch, "ovs/route/add", f"{other}/{self._length}", BRIDGE, self._gateway)
        except LabError:
            return False
        return True

    @property
    def _nodad(self) -> str:
        return " nodad" if self._six else ""

    async def _redirect_tunnels(self, cables: list[str]) -> None:
        """Install the nftables rules that redirect this host's incoming tunnel packets from the mesh NICs to OVS."""
        family = "ip6" if self._six else "ip"
        rules = f"""\
table netdev lab
delete table netdev lab
table netdev lab {{
  chain tunnels {{
    type filter hook ingress devices = {{ {", ".join(cables)} }} priority 0
    {family} daddr {self._loopback} udp dport {_TUNNEL_PORTS} ether daddr set {_BRIDGE_MAC} fwd to "{PORT}"
  }}
  chain outwards {{
    type filter hook ingress device "{PORT}" priority 0
    udp dport {_GENEVE} udp dport set {_TRANSIT_PORT}
  }}
}}
table inet lab
delete table inet lab
table inet lab {{
  chain outwards {{
    type filter hook postrouting priority filter
    {family} saddr {self._loopback} udp dport {_TRANSIT_PORT} udp dport set {_GENEVE}
  }}
}}
"""
        # The host's own nft loads them. That of Debian 12 crashes when it reads a set that a newer one has created.
        enter = ["nsenter", f"--net={NETNS / self._namespace}", f"--root={self._root}"]
        await run([*enter, "/usr/sbin/nft", "-f", "-"], stdin=rules)


def _enable_forwarding() -> None:
    """Let the kernel forward packets from OVS that have a local source address (`accept_local`, ip-sysctl.rst)."""
    settings = {"ipv4/conf/{}/accept_local": "1", "ipv4/conf/{}/forwarding": "1", "ipv6/conf/{}/forwarding": "1"}
    for name, value in settings.items():
        path = Path("/proc/sys/net", name.format(PORT))
        if path.exists():
            path.write_text(value)


def _has(link: dict[str, Any], address: str) -> bool:
    return any(a.get("local") == address for a in link.get("addr_info", []))
