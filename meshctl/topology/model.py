"""The immutable, resolved topology that the rest of meshctl uses, with all defaults and addresses filled in."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_address,
)
from pathlib import Path

from meshctl.topology.addresses import unique_local
from meshctl.topology.cabling import Attachment, Cable, Plug, Port, Uplinked
from meshctl.topology.document import LanBond, Uplink
from meshctl.topology.interfaces import LAN_BRIDGE, on_other_parent, vlan_parent
from meshctl.topology.machines import Bmc, NodeInstall
from meshctl.topology.settings import Settings
from meshctl.topology.storage import Disk
from meshctl.topology.timers import BackupTimer, Timer
from meshctl.topology.values import RendererName


@dataclass(frozen=True, slots=True)
class Node:
    """A host of the cluster, with its resolved addresses, ports and disks."""

    name: str
    id: int
    management: str
    """The address or DNS name at which the host is reached over SSH."""
    management_nic: str
    loopback: IPv4Address | IPv6Address
    ports: tuple[Port, ...]
    disks: tuple[Disk, ...]
    uplink_nic: str | None
    host_key: str | None
    uplinked: Uplinked | None = None
    """The interfaces that form `uplink_nic`, if meshctl creates a VLAN or a bridge for the uplink."""
    loopback6: IPv6Address | None = None
    """The host's IPv6 loopback address, if any. It equals `loopback` in an IPv6-only mesh."""
    renderer: RendererName = "auto"
    """The program that configures the host's links at boot. `auto` selects the program already in use."""
    uplink_address: IPv4Interface | None = None
    """The host's IPv4 address on the uplink, if the host is a BGP router."""
    uplink_address6: IPv6Interface | None = None
    """The host's IPv6 address on the uplink, if the host is a BGP router."""
    pins: tuple[tuple[str, str], ...] = ()
    """The name and MAC address of each NIC whose name is bound to its MAC address."""
    vm_disks: tuple[Disk, ...] = ()
    """The disks whose OSDs run in virtual machines. They are not included in `disks`."""
    witness: bool = False
    voter: bool = True
    """Whether the host runs a Ceph monitor and the OVN databases."""
    runs_instances: bool = True
    paths: tuple[tuple[str, str], ...] = ()
    """The name and device path of each NIC whose name is bound to its slot."""
    management_bridge: str | None = None
    """The bridge that meshctl creates on the management NIC, if any."""
    uplink_stub: str | None = None
    """The empty bridge that a witness has instead of an uplink, because Incus needs a parent on every member."""
    attachments: tuple[Attachment, ...] = ()
    single_address: bool = False
    """Whether the management address is also the loopback address, by intent and not by a clash of prefixes."""
    install: NodeInstall = field(default_factory=NodeInstall)
    """The node's `install` section, completed from the top-level section."""
    bmc: Bmc | None = None
    bond: LanBond | None = None
    """The settings of `management_trunk`, if meshctl creates it as a bond."""

    @property
    def installed_nic(self) -> str:
        """The interface that has the management address before meshctl creates a bond or a bridge."""
        return on_other_parent(self.management_nic, self.bond.nics[0]) if self.bond else self.management_nic

    @property
    def management_device(self) -> str:
        """The interface that has the management address after bootstrap."""
        return self.management_bridge or self.management_nic

    @property
    def management_trunk(self) -> str:
        """The interface that carries VLANs beside the management network: the management NIC or its parent."""
        return vlan_parent(self.management_nic)

    @property
    def own_ports(self) -> tuple[Port, ...]:
        """The ports whose interfaces meshctl configures."""
        return tuple(port for port in self.ports if not port.in_lan)

    @property
    def lan_ports(self) -> tuple[Port, ...]:
        """The ports that share the management interface with the rest of the LAN."""
        return tuple(port for port in self.ports if port.in_lan)

    @property
    def lan_interfaces(self) -> tuple[str, ...]:
        """The interfaces on which routing and the firewall expect the management address, before and after bridging."""
        return tuple(dict.fromkeys((self.management_nic, self.management_bridge or LAN_BRIDGE)))

    @property
    def uplink_addresses(self) -> tuple[IPv4Interface | IPv6Interface, ...]:
        """The host's addresses on the uplink, if the host is a BGP router."""
        return tuple(one for one in (self.uplink_address, self.uplink_address6) if one)

    @property
    def osd_disks(self) -> tuple[Disk, ...]:
        """All OSD disks of the host, including the disks of OSDs in virtual machines."""
        return (*self.disks, *self.vm_disks)

    @property
    def osd_count(self) -> int:
        """The number of OSDs on the host's disks."""
        return sum(disk.osds for disk in self.osd_disks)

    @property
    def uplink_plug(self) -> str | None:
        """The NIC that the uplink's cable is plugged into."""
        return self.uplinked.plug if self.uplinked else self.uplink_nic

    @property
    def lan_bridge(self) -> str | None:
        """The uplink bridge if it also carries the host's management address, otherwise None."""
        tagged = self.uplinked and self.uplinked.vlan
        return self.uplink_nic if self.uplink_plug == self.management_nic and not tagged else None

    @property
    def plugs(self) -> tuple[Plug, ...]:
        """The physical NICs that the host's cables use, without duplicates."""
        return tuple({plug.nic: plug for port in self.ports for plug in port.plugs}.values())

    def with_cables(self, index: Mapping[int, int]) -> "Node":
        """Return a copy of the node with only the cables in `index`, which maps old to new cable indexes."""
        ports = (replace(port, cable=index[port.cable]) for port in self.ports if port.cable in index)
        return replace(self, ports=tuple(ports))

    @property
    def router_id(self) -> IPv4Address:
        """The OSPF router id: the IPv4 loopback address, or in an IPv6-only mesh the node id, such as 0.0.0.2."""
        return self.loopback if isinstance(self.loopback, IPv4Address) else IPv4Address(self.id)

    @property
    def management_address(self) -> IPv4Address | IPv6Address | None:
        """The management IP address, or None if `management` is a DNS name."""
        try:
            return ip_address(self.management)
        except ValueError:
            return None


@dataclass(frozen=True)
class Topology(Settings):
    """A cluster topology with all defaults and addresses filled in.

    `nodes` is sorted by id. The clustered services are initialised on the first node.
    """

    source: Path
    cluster: str
    nodes: tuple[Node, ...]
    cables: tuple[Cable, ...]
    loopbacks: IPv4Network | IPv6Network
    """The prefix of the addresses that OVN, Ceph and Incus use. It equals `loopbacks6` in an IPv6-only mesh."""
    links: IPv4Network | None
    """The IPv4 prefix for cables, or None if the cables are unnumbered or all have their own addresses."""
    loopbacks6: IPv6Network | None
    uplink: Uplink | None

    def node(self, name: str) -> Node:
        """Return the node called `name`. Raises KeyError if it does not exist."""
        for node in self.nodes:
            if node.name == name:
                return node
        raise KeyError(name)

    def without(self, name: str) -> "Topology":
        """Return a copy of the topology without a node and its cables. The other nodes keep their addresses."""
        kept = [i for i, cable in enumerate(self.cables) if name not in {cable.a.node, cable.b.node}]
        index = {old: new for new, old in enumerate(kept)}
        nodes = (node.with_cables(index) for node in self.nodes if node.name != name)
        return replace(self, nodes=tuple(nodes), cables=tuple(self.cables[i] for i in kept))

    @property
    def voters(self) -> tuple[Node, ...]:
        """The hosts that run the Ceph monitors and the OVN databases."""
        return tuple(node for node in self.nodes if node.voter)

    @property
    def instance_hosts(self) -> tuple[Node, ...]:
        """The hosts that run instances."""
        return tuple(node for node in self.nodes if node.runs_instances)

    @property
    def is_single_host(self) -> bool:
        """Whether the cluster has only one host, so that nothing can move elsewhere."""
        return len(self.nodes) == 1

    @property
    def families(self) -> frozenset[int]:
        """The versions of IP that the mesh routes."""
        return frozenset(prefix.version for prefix in (self.loopbacks, self.loopbacks6) if prefix)

    @property
    def has_ipv4(self) -> bool:
        """Whether the mesh routes IPv4."""
        return isinstance(self.loopbacks, IPv4Network)

    @property
    def uplink_network(self) -> str | None:
        """The name of the Incus network through which OVN networks leave by default, if there is one."""
        return self.incus.uplink if self.uplink or self.incus.uplink in self.incus.networks else None

    @property
    def default_network(self) -> str:
        """The name of the network that new instances get from the default profile."""
        profile = self.incus.profiles.get("default")
        in_profile = profile.devices.get("eth0", {}).get("network") if profile else None
        marked = (name for name, network in self.incus.networks.items() if network.default)
        return in_profile or next(marked, self.incus.network)

    @property
    def prefixes(self) -> Mapping[str, IPv4Network | IPv6Network]:
        """The prefixes that are reserved for the mesh, by their key in the `mesh` section."""
        loopbacks = self.loopbacks if self.has_ipv4 else None
        configured = {"loopbacks": loopbacks, "links": self.links, "loopbacks6": self.loopbacks6}
        return {name: prefix for name, prefix in configured.items() if prefix}

    @property
    def overlay(self) -> tuple[IPv4Interface | IPv6Interface, ...]:
        """The router addresses of the default OVN network.

        If the uplink is IPv6 only, an IPv4 address is included only if it is configured explicitly. Instances with an
        IPv4 address would try IPv4 first, and those connections could not leave the cluster.
        """
        uplink, incus = self.uplink, self.incus
        ipv6_only = uplink and not uplink.gateway and "network_address" not in incus.model_fields_set
        default6 = unique_local(self.cluster) if uplink and uplink.gateway6 else None
        addresses = (None if ipv6_only else incus.network_address, incus.network_address6 or default6)
        return tuple(address for address in addresses if address)

    @property
    def notice(self) -> float:
        """The time in milliseconds to detect a link that fails without losing its carrier.

        This is the BFD detection time, or the OSPF dead interval if BFD is disabled.
        """
        return self.bfd.every * self.bfd.misses if self.bfd.enabled else 1000 * self.ospf.dead

    @property
    def loopback_addresses(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """Every node's loopback, in the order of `nodes`."""
        return tuple(node.loopback for node in self.nodes)

    def pool_disks(self, node: str) -> tuple[str, ...]:
        """Return the disks that local Incus storage pools use on a host."""
        disks = (pool.disk(node) for pool in self.incus.storage.values())
        return tuple(disk for disk in disks if disk)

    def devices(self, node: str) -> tuple[str, ...]:
        """Return all block devices that the cluster uses on a host, for OSDs, OSD databases and local Incus pools."""
        host = self.node(node)
        # PCI passthrough hides a disk from its host.
        visible = (*host.disks, *(disk for disk in host.vm_disks if not disk.pci))
        ceph = (path for disk in visible for path in (disk.path, disk.db) if path)
        return tuple(dict.fromkeys((*ceph, *self.pool_disks(node))))

    @property
    def vm_disks(self) -> tuple[Disk, ...]:
        """All disks whose OSDs run in virtual machines."""
        return tuple(disk for node in self.nodes for disk in node.vm_disks)

    @property
    def osd_count(self) -> int:
        """The number of OSDs in the cluster."""
        return sum(node.osd_count for node in self.nodes)

    @property
    def replicas(self) -> int:
        """The configured number of Ceph replicas, or else the number of nodes with disks, up to 3."""
        with_disks = sum(1 for node in self.nodes if node.osd_disks)
        return self.ceph.replicas or max(1, min(3, with_disks))

    @property
    def can_heal(self) -> bool:
        """Whether the cluster is able to restart the instances of a failed host on the other hosts.

        Quorum and data must survive the loss of one host.
        """
        quorum = len(self.voters) > 2  # noqa: PLR2004  (a majority)
        return quorum and len(self.instance_hosts) > 1 and self.replicas > 1

    @property
    def fails_over_fast(self) -> bool:
        """Whether the hosts tell Ceph of a lost host. The monitors and the data must survive that loss."""
        return self.ceph.fast_failover and len(self.voters) > 2 and self.replicas > 1  # noqa: PLR2004  (a majority)

    @property
    def heals(self) -> bool:
        """Whether the instances of a failed host are restarted on the other hosts."""
        return self.can_heal and self.incus.healing is not False

    @property
    def ups_address(self) -> str:
        """The UPS address in NUT's `name@server:port` format, or "" if no UPS is configured."""
        if not (ups := self.ups):
            return ""
        server = str(self.node(ups.host).loopback if ups.host else ups.server)
        return f"{ups.name}@[{server}]:{ups.port}" if ":" in server else f"{ups.name}@{server}:{ups.port}"

    @property
    def timers(self) -> dict[str, Timer]:
        """The configured scheduled jobs, by topology key, in the order in which the hosts run them."""
        timers = {**self.backup_timers, "reboot": self.reboot}
        return {name: timer for name, timer in timers.items() if timer}

    @property
    def hosts_run_meshctl(self) -> bool:
        """Whether the hosts have a copy of meshctl and log in to each other, for scheduled jobs or examinations."""
        return bool(self.timers or self.monitoring)

    @property
    def backup_timers(self) -> dict[str, BackupTimer]:
        named = {f"backups.{name}": one for name, one in (self.backups or {}).items()}
        return {"backup": self.backup, **named} if self.backup else named

    @property
    def repositories(self) -> dict[str, BackupTimer]:
        return {name: one for name, one in self.backup_timers.items() if one.is_repository}
