"""The cluster's ports and protocols, from which the firewall rules and docs/reference/ports.md are generated."""

from dataclasses import dataclass
from typing import Literal

from meshctl.topology.domain import TRANSFER_PORT
from meshctl.topology.model import Topology
from meshctl.topology.monitoring import EXPORTER, GOSSIP
from meshctl.topology.site import VRRP_GROUPS
from meshctl.topology.timers import SSH
from meshctl.topology.ups import NUT


@dataclass(frozen=True, slots=True, kw_only=True)
class Use:
    """A port or protocol, and what it is for."""

    protocol: str
    port: str = ""
    """A port or range, such as `6641` or `6800-7568`. If `key` is set, this is the default."""
    key: str = ""
    """The topology key that configures the port."""
    ends: str = ""
    """The source and destination of the traffic, unless the heading on the reference page already names them."""
    purpose: str
    """A description of the traffic, in Markdown."""
    closed: Literal["", "mesh", "all"] = ""
    """Where the firewall blocks the port for machines outside the cluster: on mesh addresses or on all addresses."""
    only_with: str = ""
    """The condition under which the firewall uses this entry.

    The condition is a topology key that must be set (`uplink.bgp`), or a key with a required value (`incus.api=all`).
    """

    def ports(self, topology: Topology) -> str:
        """Return the port or port range in this topology, or "" if the service is not configured."""
        section, _, wanted = self.only_with.partition("=")
        there = _value(topology, section) if section else True
        if not there or (wanted and there != wanted):
            return ""
        return str(_value(topology, self.key) or "") if self.key else self.port


@dataclass(frozen=True, slots=True)
class Direction:
    """A group of ports with the same traffic direction, shown as one section of the reference page."""

    title: str
    uses: tuple[Use, ...] = ()
    before: str = ""
    after: str = ""


CEPH = "6800-7568"
"""The port range of Ceph's OSDs, managers and metadata servers (ms_bind_port_min, ms_bind_port_max)."""

SHARE_PORTS = {"nfs": (111, 2049), "cifs": (139, 445)}
"""The standard ports of a NAS, by the file system type of a share. NFS version 3 asks rpcbind on port 111 first."""

_OVN = {
    "northbound": ("6641", "northbound database"),
    "southbound": ("6642", "southbound database"),
    "northbound_raft": ("6643", "northbound Raft traffic"),
    "southbound_raft": ("6644", "southbound Raft traffic"),
}

SERVED = Direction(
    "From your networks to every host",
    (
        Use(
            protocol="TCP",
            port="8443",
            key="incus.port",
            purpose="The Incus API and web interface, over TLS with client certificates. Incus listens on the "
            "management address unless `incus.api` is changed, and on the `floating` address",
            only_with="incus.api=all",
        ),
        Use(
            protocol="TCP",
            port="7480",
            key="ceph.gateway.port",
            purpose="S3 on all addresses, if `ceph.gateway` is set",
        ),
        Use(
            protocol="TCP",
            key="incus.zone_transfers",
            purpose="DNS zone transfers to your name servers, on the loopback address",
        ),
        Use(
            protocol="UDP, TCP",
            port="53",
            purpose="DNS for the names of instances, on the management and `floating` addresses, if `incus.domain` is "
            "set",
            only_with="incus.domain",
        ),
    ),
)

_REACH_OF_INSTANCES = """\
Instances on an OVN network, or on a `bridge` network with NAT, reach neither the hosts, nor the BMCs, nor link-local
addresses. Only the hosts' "published ports" stay open: DNS, S3, zone transfers, the status page, and an Incus API with
`incus.api: all`. The rest depends on the [uplink](../how-to/uplink.md) of an OVN network. The row for a NAT bridge also
applies to instances that are directly on it.

| uplink | source address | management addresses | mesh addresses | ports of `shares` |
|---|---|---|---|---|
| separate network | the OVN router's | published ports | published ports | open |
| management network | the OVN router's | published ports | published ports | open |
| NAT bridge | a host's | published ports | published ports | closed |

* **Tenants** also reach no private address outside their own networks, apart from the uplink's name servers, their
  project's forwards, and pings to the gateway. This covers 10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16,
  fc00::/7, and the `gateway6` subnet of a network whose `gateway` is private. All instances on a network count as
  tenants if a project owns it or lists it in `networks`, so give your own instances another network.
* `firewall.clients` exempts an instance from these limits, and admits it to the mesh's services. Behind a NAT bridge
  with one port, it needs the hosts' management addresses in that list too, because it arrives at other hosts with one
  of them.
* An instance on a `lan` or `macvlan` network reaches what any machine in that LAN reaches. A `lan` network drops its
  frames if they claim to come from a host, or have two VLAN tags. A router may still pass the hosts' packets on to
  other networks.
* The limits of a new OVN network take effect within seconds. They do not end TCP connections that are open. In an OVN
  network without NAT, they stop only TCP and pings.
* On a `bridge` network, the limits cover only those addresses of the other hosts that are in the topology.
* Behind a NAT bridge, the firewall closes TCP and UDP ports 111 and 2049 of an NFS server, 139 and 445 of an SMB
  server, and the `port` and `mountport` in a share's `options`. The other services of that machine stay reachable. If a
  share's `source` has a name, these ports are closed **for all destinations**. If it has an IPv4 address, they are also
  closed for all IPv6 destinations, and the reverse. `firewall.nas_clients` admits an instance.
* With the other uplinks, only the NAS can refuse an instance. Export to the hosts' addresses, and not to a subnet that
  contains `uplink.range`.

The firewall sees all instances of an OVN network with the address of its router, which
`incus network get NETWORK volatile.network.ipv4.address` prints. This example admits one network to everything, and all
networks behind a bridge to the NAS:

```yaml
firewall: {clients: [192.168.1.200], nas_clients: [172.20.20.0/24]}
```

From outside, instances are reachable through network forwards, load balancers and addresses in
`uplink.bgp.announce`. A machine that has a route to a NAT bridge reaches only the forwards of Incus on that bridge, and
the addresses that the topology publishes there, unless it is in `firewall.clients`."""

DIRECTIONS = (
    Direction(
        "From the operator's machine to every host",
        (
            Use(
                protocol="TCP",
                port="22",
                key="ssh.port",
                purpose="SSH to the management address, for all meshctl commands",
            ),
        ),
        after="No other port is needed. Hosts never open a connection to the operator's machine.",
    ),
    Direction(
        "Between hosts, on each cable",
        (
            Use(protocol="Ethernet 0x88b5", purpose="Probes with which `bootstrap` detects the cabling"),
            Use(protocol="IP 89, to 224.0.0.5 and 224.0.0.6 or ff02::5 and ff02::6", purpose="OSPF, OSPFv3"),
            Use(protocol="Ethernet, IS-IS frames", purpose="OpenFabric, if selected in `routing.protocol`"),
            Use(protocol="UDP, TTL 255", port="3784", purpose="BFD, unless `bfd.profile` is `none`", closed="all"),
            Use(protocol="UDP", port="3790", purpose="The beacons of `ceph.fast_failover`", closed="all"),
            Use(
                protocol="UDP", port="4784", purpose="Multihop BFD (unused, but FRR listens on the port)", closed="all"
            ),
            Use(
                protocol="UDP", port="7784", purpose="Seamless BFD (unused, but FRR listens on the port)", closed="all"
            ),
            Use(
                protocol="ICMP echo, ICMPv6 echo",
                purpose="MTU and packet loss tests by the health checks, `status` and `certify`",
            ),
            Use(protocol="TCP", port="5209", purpose="Throughput tests with iperf3 by `certify`", closed="mesh"),
        ),
        after="Each BFD session sends from its own UDP port, starting at 49152. `ss` lists these ports as listening.",
    ),
    Direction(
        "Between hosts, from loopback to loopback",
        (
            Use(protocol="UDP", port="6081", purpose="Geneve tunnels for instance traffic between hosts", closed="all"),
            *(
                Use(
                    protocol="TCP",
                    port=port,
                    key=f"ovn.{name}_port",
                    purpose=f"OVN {purpose}, over TLS",
                    closed="mesh" if "raft" in name else "all",
                )
                for name, (port, purpose) in _OVN.items()
            ),
            Use(protocol="TCP", port="3300", purpose="Ceph monitors", closed="mesh"),
            Use(
                protocol="TCP",
                port=CEPH,
                purpose="Ceph OSDs, managers and metadata servers. Each daemon uses the next free port",
                closed="mesh",
            ),
            Use(
                protocol="TCP",
                port="8443",
                key="incus.port",
                purpose="Incus cluster traffic, database and API, over TLS",
                closed="mesh",
            ),
            Use(protocol="UDP", port="3791", purpose="The observers' measurements of disks and uplinks", closed="all"),
            Use(
                protocol="TCP",
                port=f"{EXPORTER}-{GOSSIP}",
                purpose="The meshctl exporter, node_exporter, Prometheus, Alertmanager and Alertmanager gossip, if "
                "`monitoring` is set",
                closed="mesh",
                only_with="monitoring",
            ),
            Use(
                protocol="UDP",
                port=str(GOSSIP),
                purpose="Alertmanager gossip, if `monitoring` is set",
                closed="mesh",
                only_with="monitoring",
            ),
            Use(
                protocol="TCP",
                port=str(SSH),
                purpose="SSH between the hosts, if `reboot`, `backup` or `monitoring` is set",
                closed="mesh",
                only_with="hosts_run_meshctl",
            ),
            Use(
                protocol="TCP",
                port=str(NUT),
                key="ups.port",
                purpose="The NUT server on `ups.host`, if that key is set",
                closed="mesh",
                only_with="ups.host",
            ),
            Use(protocol="UDP", port="123", purpose="Time synchronisation between the hosts (chrony)", closed="mesh"),
            Use(
                protocol="TCP",
                port="22",
                key="ssh.port",
                purpose="Probes with which `recover` confirms that the other hosts are down. It also probes their "
                "management addresses",
            ),
            Use(protocol="ICMP echo, ICMPv6 echo", purpose="Reachability tests by the health check of the `frr` role"),
        ),
        before="Every host also **forwards** this traffic between two other hosts if their direct cable fails.",
    ),
    Direction(
        "Between hosts, in the management network",
        (
            Use(
                protocol="ICMP echo, ICMPv6 echo",
                purpose="Pings with which healing tells a host whose mesh NICs reset from a lost one",
            ),
            Use(
                protocol=f"IP 112, to {VRRP_GROUPS[4]} or {VRRP_GROUPS[6]}",
                purpose="VRRP election of the host that holds the floating address, if `floating` is set",
            ),
        ),
    ),
    SERVED,
    Direction(
        "From the management network to every host",
        (
            Use(
                protocol="TCP",
                port="8444",
                key="monitoring.page.port",
                purpose="The status page, over TLS with a password, if `monitoring.page` is set",
            ),
        ),
        after="nginx listens on all addresses, but refuses TLS except at the management and `floating` addresses.",
    ),
    Direction(
        "From instances",
        (
            Use(protocol="UDP", port="67", ends="OVN, on the same host", purpose="DHCP; no packet leaves the host"),
            Use(protocol="UDP, TCP", port="53", ends="the name servers of `uplink.dns`", purpose="DNS"),
            Use(
                protocol="any",
                ends="anything beyond the uplink",
                purpose="Outgoing traffic through the OVN router, with NAT to the router's address on the uplink",
            ),
        ),
        after=_REACH_OF_INSTANCES,
    ),
    Direction(
        "On the uplink",
        (
            Use(
                protocol="ARP",
                ends="hosts → the uplink's gateway",
                purpose="Gateway test by the health check of the `incus_network` role",
            ),
            Use(
                protocol="TCP",
                port="179",
                ends="hosts ↔ the provider's routers",
                purpose="BGP, if `uplink.bgp` is set",
                closed="all",
                only_with="uplink.bgp",
            ),
            Use(
                protocol="UDP, TTL 255",
                port="3784",
                ends="hosts ↔ the provider's routers",
                purpose="BFD, unless the router is configured with `bfd: false`",
            ),
            Use(
                protocol="IP 112",
                ends="hosts → 224.0.0.18",
                purpose="VRRP election of the gateway host, if `uplink.bgp.vrrp` is set",
            ),
        ),
    ),
    Direction(
        "From hosts to external servers",
        (
            Use(
                protocol="TCP",
                port="443",
                purpose="Downloads of the images in `incus.images`. Not needed for images from a `file`",
            ),
            Use(
                protocol="TCP",
                port="80, 443",
                purpose="Package downloads from the hosts' APT mirrors, `packages.mirror` or `packages.proxy`. "
                "Not needed with `packages.install: false`",
            ),
            Use(
                protocol="UDP",
                port="123",
                purpose="NTP to the distribution's time servers or to `ntp`. Without a server, the hosts synchronise "
                "with each other",
            ),
            Use(protocol="TCP", purpose="Alerts and metrics, to the servers configured in `monitoring`"),
            Use(protocol="TCP", port=str(NUT), key="ups.port", purpose="Battery status queries to `ups.server`"),
            Use(
                protocol="TCP, UDP", port="111, 2049", purpose="NFS servers in `shares`. Version 3 needs further ports"
            ),
            Use(protocol="TCP", port="139, 445", purpose="SMB servers in `shares`"),
            Use(protocol="UDP, TCP", port="53", purpose="DNS lookups for the servers above"),
        ),
    ),
    Direction(
        "Only on the host itself",
        before="The BGP server of Incus listens for FRR on 127.0.0.2, TCP port 1790. The FRR daemons listen on "
        f"127.0.0.1. With `incus.domain`, Incus offers zone transfers there on port {TRANSFER_PORT}.",
    ),
)


def _value(part: object, key: str) -> object:
    """Return the value of a dotted key such as `ceph.gateway.port`, or None if its section is not configured."""
    for name in key.split("."):
        part = getattr(part, name, None)
    return part


def closed(topology: Topology, protocol: Literal["TCP", "UDP"], where: Literal["mesh", "all"]) -> list[str]:
    """Return the ports that only cluster members may use.

    `where` selects the ports that are restricted on the mesh addresses ("mesh") or on all addresses ("all").
    """
    uses = (use for direction in DIRECTIONS for use in direction.uses if use.closed == where)
    return [ports for use in uses if use.protocol.startswith(protocol) and (ports := use.ports(topology))]


def served(topology: Topology) -> list[str]:
    """Return the ports that are open to clients on all addresses of a host."""
    return [ports for use in SERVED.uses if (ports := use.ports(topology))]


def numbers(ports: str) -> range:
    """Convert a port or port range, such as `6641` or `6800-7568`, to a range of numbers."""
    first, _, last = ports.partition("-")
    return range(int(first), int(last or first) + 1)
