"""Compute a lab's plan (its hosts, NICs, cables and disks) from a topology. The lab stores the plan as JSON."""

import hashlib
import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from ipaddress import IPv4Interface, IPv6Interface
from pathlib import Path
from typing import TYPE_CHECKING, Any

from meshctl.lab import dhcp, management, providers
from meshctl.lab.errors import LabError
from meshctl.lab.releases import NEWEST

if TYPE_CHECKING:
    from meshctl.topology import End, Node, Topology

Segments = Sequence[frozenset["End"]]

DISK_SIZE = 8 << 30
SPANNING_TREE_SECONDS = 30  # A port listens and then learns, each for IEEE 802.1D's default forward delay of 15 s.
CABLE_MTU = 65521  # The MTU of patch panel ports exceeds that of any NIC, so that only the NICs limit packets.


@dataclass(frozen=True, slots=True)
class NicPlan:
    """A virtual NIC of a lab host, and the bridge to which the NIC's veth peer is attached."""

    name: str
    mac: str
    bridge: str
    panel: str


@dataclass(frozen=True, slots=True)
class DiskPlan:
    """A lab disk, with its path in the topology, its backing file and its size in bytes."""

    path: str
    file: str
    size: int


@dataclass(frozen=True, slots=True)
class PcPlan:
    """The delays of a host that imitates a PC, in seconds."""

    carrier_seconds: float = 4
    """The time that a NIC needs for its carrier after it is brought up or its MTU changes."""
    blocking_seconds: float = 0
    """The time for which the LAN's switch then drops the NIC's frames."""
    lease_seconds: int = 86400


@dataclass(frozen=True, slots=True)
class HostPlan:
    """A lab host. `management` is its address with the prefix length, and `mesh` names its mesh NICs."""

    name: str
    management: str
    management_nic: str
    loopback: str
    nics: tuple[NicPlan, ...]
    mesh: tuple[str, ...]
    disks: tuple[DiskPlan, ...]
    files: tuple[tuple[str, str], ...] = ()
    """Files to add to the image as (path, content), such as the configuration of a provider's router."""
    bridge: str = ""
    """The Linux bridge, if any, that contains `management_nic` and has the management address."""
    release: str = NEWEST
    """The release with which the host was installed, as a key of `meshctl.lab.releases.RELEASES`."""
    image: str = ""
    """The directory of the host's image. It is empty in labs from older versions, where all hosts use one image."""
    mesh_on_management: bool = False
    kernel: bool = False
    """Whether the host boots its own kernel in QEMU, instead of running as a container."""
    pc: PcPlan | None = None
    """The host's delays if it imitates a newly installed PC (`meshctl.lab.pcs`)."""

    @property
    def tunnel_nics(self) -> tuple[str, ...]:
        """The NICs on which tunnel packets from the other hosts arrive."""
        return (*self.mesh, self.management_nic) if self.mesh_on_management else self.mesh

    def nic(self, name: str) -> NicPlan:
        """Return the NIC with the given name."""
        return next(n for n in self.nics if n.name == name)


@dataclass(frozen=True, slots=True)
class CablePlan:
    """A cable, with the bridge that simulates it and its two ends as (host, NIC, patch panel port)."""

    bridge: str
    a: tuple[str, str, str]
    b: tuple[str, str, str]

    def joins(self, node: str, nic: str | None) -> bool:
        """Return whether the cable is connected to the host, and to the NIC if one is given."""
        return any(end[0] == node and nic in (None, end[1]) for end in (self.a, self.b))

    def __str__(self) -> str:
        return f"{self.a[0]}:{self.a[1]} <-> {self.b[0]}:{self.b[1]}"


@dataclass(frozen=True, slots=True)
class SwitchPlan:
    """A mesh switch that connects more than two NICs, each given as (host, NIC, patch panel port)."""

    bridge: str
    plugs: tuple[tuple[str, str, str], ...]


@dataclass(frozen=True, slots=True)
class LabPlan:
    """The hosts, cables and settings of a lab.

    `controller` is the address, with prefix length, from which meshctl reaches the hosts on the management bridge. If
    the uplink uses the management network, this address also serves as the gateway, and the field `gateway` is None.

    `image` is the directory of the image called `image_name`. An existing lab keeps using that directory even if the
    image's definition changes. Hosts with a different release have a different image.

    `userspace_ovs` is true if the kernel lacks Open vSwitch, so that the hosts must use the userspace datapath.
    """

    name: str
    image_name: str
    image: str
    ssh_user: str
    ssh_port: int
    controller: str
    gateway: str | None
    userspace_ovs: bool
    hosts: tuple[HostPlan, ...]
    cables: tuple[CablePlan, ...]
    switches: tuple[SwitchPlan, ...] = ()
    gateway6: str | None = None

    def host(self, name: str) -> HostPlan:
        """Return the host with the given name, or raise LabError."""
        for host in self.hosts:
            if host.name == name:
                return host
        known = ", ".join(h.name for h in self.hosts)
        raise LabError(f"lab {self.name} has no host {name}", advice=f"The lab's hosts are {known}.")

    def image_of(self, host: HostPlan) -> Path:
        """Return the directory of the host's image."""
        return Path(host.image or self.image)

    def with_releases(self, releases: Mapping[str, str], images: Mapping[str, Path]) -> "LabPlan":
        """Return a copy of the plan with the given release for each host.

        Unlisted machines, such as routers, get the first host's release. `images` maps releases to image directories.
        """
        first = next(iter(releases.values()))
        named = [(host, releases.get(host.name, first)) for host in self.hosts]
        return replace(self, hosts=tuple(replace(host, release=r, image=str(images[r])) for host, r in named))

    def with_host(self, name: str, release: str, image: Path) -> "LabPlan":
        """Return a copy of the plan with a different release and image for one host."""
        hosts = (replace(h, release=release, image=str(image)) if h.name == name else h for h in self.hosts)
        return replace(self, hosts=tuple(hosts))

    def with_kernels(self, names: Collection[str], image: Path) -> "LabPlan":
        """Return a copy of the plan in which the named hosts boot their own kernel from the image."""
        hosts = (replace(h, kernel=True, image=str(image)) if h.name in names else h for h in self.hosts)
        return replace(self, hosts=tuple(hosts))

    def same_as(self, other: "LabPlan") -> bool:
        """Return whether two plans are equal, ignoring changes to image recipes and to the kernel's modules."""
        return _comparable_plan(self) == _comparable_plan(other)

    def to_json(self) -> str:
        """Return the plan as indented JSON, which `from_json` can read."""
        content = asdict(self)
        for host in content["hosts"]:
            for key in ("mesh_on_management", "kernel", "pc"):
                if not host[key]:  # Released versions reject unknown keys, and tests run them in labs.
                    del host[key]
        return json.dumps(content, indent=1) + "\n"


def _comparable_plan(lab: LabPlan) -> LabPlan:
    return replace(lab, image="", userspace_ovs=False, hosts=tuple(replace(host, image="") for host in lab.hosts))


def from_json(text: str) -> LabPlan:
    """Parse a plan that `LabPlan.to_json` wrote."""
    raw: dict[str, Any] = json.loads(text)
    hosts = tuple(_host_from(h) for h in raw.pop("hosts"))
    cables = tuple(CablePlan(c["bridge"], tuple(c["a"]), tuple(c["b"])) for c in raw.pop("cables"))
    switches = tuple(
        SwitchPlan(switch["bridge"], tuple(tuple(plug) for plug in switch["plugs"]))
        for switch in raw.pop("switches", ())
    )
    return LabPlan(**raw, hosts=hosts, cables=cables, switches=switches)


def load(path: Path) -> LabPlan | None:
    """Load a plan from a file, or return None if the file does not exist."""
    try:
        text = path.read_text()
    except FileNotFoundError:
        return None
    try:
        return from_json(text)
    except (KeyError, TypeError, ValueError) as e:
        raise LabError(
            f"{path} was written by a different version of meshctl",
            advice="Remove the lab with `meshctl lab down`, and create it again with `meshctl lab up`.",
        ) from e


def _host_from(raw: dict[str, Any]) -> HostPlan:
    nics = tuple(NicPlan(**n) for n in raw.pop("nics"))
    disks = tuple(DiskPlan(**d) for d in raw.pop("disks"))
    files = tuple((path, content) for path, content in raw.pop("files", ()))
    pc = PcPlan(**raw.pop("pc")) if "pc" in raw else None
    mesh = tuple(raw.pop("mesh"))
    return HostPlan(**raw, mesh=mesh, nics=nics, disks=disks, files=files, pc=pc)


def from_topology(
    topology: "Topology", name: str, image: tuple[str, Path], *, userspace_ovs: bool, disk_size: int = DISK_SIZE
) -> LabPlan:
    """Plan a lab that has every address, NIC and disk in the topology.

    `image` is the image's name and directory.
    """
    lan = _lan(topology)
    network = lan or management.network_of(topology.nodes)
    addresses = management.addresses(topology.nodes, network, lan)
    from meshctl.topology.segments import segments  # noqa: PLC0415  (supervisors need no topology, and start fast)

    shared = segments(topology)
    cables, switches = tuple(_cables(topology, shared)), tuple(_switches(topology, shared))
    hosts = tuple(
        _host(
            topology,
            node,
            f"{addresses[node.name]}/{network.network.prefixlen}",
            _nics(topology, name, i, node, _bridges(cables, switches)),
            disk_size,
        )
        for i, node in enumerate(topology.nodes)
    )
    # The lab must not take the gateway's address if the hosts hold it.
    uplink = topology.uplink
    separate_gateway = uplink and uplink.gateway and not (uplink.held_by_hosts or lan)
    gateway = str(uplink.gateway) if uplink and separate_gateway else None
    taken = [*addresses.values(), *([gateway.split("/")[0]] if gateway else [])]
    controller = lan or management.free_address(network, taken)
    hosts += tuple(_providers(topology, name, network, [*taken, str(controller.ip)]))
    if isinstance(controller, IPv4Interface) and any(one.in_lan for one in topology.incus.networks.values()):
        hosts += (dhcp_server(topology, name, controller, hosts),)
    return LabPlan(
        name,
        image[0],
        str(image[1]),
        topology.ssh.user,
        topology.ssh.port,
        str(controller),
        gateway,
        userspace_ovs,
        hosts,
        cables,
        switches,
        str(uplink.gateway6) if uplink and uplink.gateway6 else None,
    )


def _lan(topology: "Topology") -> IPv4Interface | IPv6Interface | None:
    """Return the uplink's gateway if its network also contains the management addresses, or else None."""
    routers = [one.gateway for one in topology.incus.networks.values() if one.in_lan and one.gateway]
    gateways = topology.uplink.gateways if topology.uplink else routers
    configured = [node.management_address for node in topology.nodes if node.management_address]
    return next((gateway for gateway in gateways if configured and configured[0] in gateway.network), None)


def dhcp_server(topology: "Topology", lab: str, router: IPv4Interface, hosts: Sequence[HostPlan]) -> HostPlan:
    """Plan the machine from which instances in the management network get their addresses."""
    taken = [str(router.ip), *(host.management.split("/")[0] for host in hosts)]
    taken += [str(topology.floating.address)] if topology.floating else []
    address = management.free_address(router, taken)
    for_ovn = (topology.uplink and topology.uplink.range) or ()
    files = dhcp.files(router, lambda one: str(one) in taken or one == address.ip or one in for_ovn)
    nic = NicPlan("eth0", _mac(lab, dhcp.NAME, "eth0"), "management", f"h{len(hosts)}m")
    return HostPlan(dhcp.NAME, str(address), nic.name, providers.OUTSIDE, (nic,), (), (), files)


def _providers(
    topology: "Topology", lab: str, network: IPv4Interface | IPv6Interface, taken: list[str]
) -> Iterable[HostPlan]:
    """Yield the plans of the providers' routers. Like a host, each router has a management NIC."""
    bgp = topology.uplink.bgp if topology.uplink else None
    for index, name in enumerate(bgp.providers if bgp else (), len(topology.nodes)):
        address = management.free_address(network, taken)
        taken.append(str(address.ip))
        nics = tuple(
            NicPlan(nic, _mac(lab, name, nic), bridge, f"h{index}{bridge[0]}")
            for nic, bridge in (("eth0", "management"), (providers.NIC, "uplink"))
        )
        files = providers.files(topology, name)
        yield HostPlan(name, str(address), "eth0", providers.OUTSIDE, nics, (), (), files)


def _cables(topology: "Topology", segments: Segments) -> Iterable[CablePlan]:
    """Yield a plan for each physical cable. A bond has several cables."""
    pairs = {segment for segment in segments if len(segment) == 2}  # noqa: PLR2004
    for i, cable in enumerate(topology.cables):
        for n, (a, b) in enumerate(cable.strands):
            name = f"cable{i}" if len(cable.strands) == 1 else f"cable{i}s{n}"
            if frozenset((a, b)) in pairs:
                pairs -= {frozenset((a, b))}
                yield CablePlan(name, _plug(topology, a.node, a.nic), _plug(topology, b.node, b.nic))


def _switches(topology: "Topology", segments: Segments) -> Iterable[SwitchPlan]:
    """Yield a switch for each network segment with more than two NICs."""
    shared = [segment for segment in segments if len(segment) > 2]  # noqa: PLR2004
    for number, segment in enumerate(shared, 1):
        ends = sorted(segment, key=lambda end: (end.node, end.nic))
        yield SwitchPlan(f"switch{number}", tuple(_plug(topology, end.node, end.nic) for end in ends))


Plugged = tuple[str, tuple[tuple[str, str, str], ...]]
"""A bridge and the NICs that are connected to it."""


def _bridges(cables: Iterable[CablePlan], switches: Iterable[SwitchPlan]) -> list[Plugged]:
    return [*((c.bridge, (c.a, c.b)) for c in cables), *((switch.bridge, switch.plugs) for switch in switches)]


def _plug(topology: "Topology", node: str, nic: str) -> tuple[str, str, str]:
    return (node, nic, panel_end(topology, node, nic))


def panel_end(topology: "Topology", node: str, nic: str) -> str:
    """Return the name of a NIC's veth peer in the lab's namespace (its patch panel port).

    The name is built from index numbers. It cannot include the NIC's name, which may already be as long as the kernel
    allows for an interface.
    """
    index = [n.name for n in topology.nodes].index(node)
    ports = [p.nic for p in topology.nodes[index].plugs]
    return f"h{index}p{ports.index(nic)}"


def _host(topology: "Topology", node: "Node", address: str, nics: tuple[NicPlan, ...], disk_size: int) -> HostPlan:
    disks = tuple(DiskPlan(path, f"disk{i}.img", disk_size) for i, path in enumerate(topology.devices(node.name)))
    bridge = node.management_nic if is_bridged(node) else ""
    return HostPlan(
        node.name,
        address,
        _management_nic(node),
        str(node.loopback),
        nics,
        tuple(p.nic for p in node.plugs),
        disks,
        bridge=bridge,
        mesh_on_management=any(port.on_management for port in node.ports),
    )


def is_bridged(node: "Node") -> bool:
    """Return whether the topology assumes that the host's management address is already on a bridge."""
    from meshctl.topology.interfaces import may_be_bridge  # noqa: PLC0415  (supervisors need no topology)

    shared = any(one.parent == node.management_nic for one in node.attachments) and may_be_bridge(node.management_nic)
    return shared or (node.lan_bridge is not None and node.uplinked is None)


def _management_nic(node: "Node") -> str:
    """Return the name of the physical management NIC. If the topology names a bridge, choose an unused name."""
    if not is_bridged(node):
        return node.management_nic
    taken = {plug.nic for plug in node.plugs}
    return next(nic for nic in (f"eth{i}" for i in range(100)) if nic not in taken)


def _nics(topology: "Topology", lab: str, index: int, node: "Node", bridges: Iterable[Plugged]) -> tuple[NicPlan, ...]:
    nics = [_nic(lab, node, _management_nic(node), "management", f"h{index}m")]
    for bridge, plugs in bridges:
        nics += [_nic(lab, node, nic, bridge, end) for n, nic, end in plugs if n == node.name]
    if node.uplink_plug and node.uplink_plug not in {n.name for n in nics} and not node.lan_bridge:
        nics.append(_nic(lab, node, node.uplink_plug, "management" if _lan(topology) else "uplink", f"h{index}u"))
    taken = {"", node.management_nic, node.uplink_nic, *(nic.name for nic in nics)}
    additional = dict.fromkeys(network.nic_of(node.name) for network in topology.incus.networks.values())
    for number, nic in enumerate(nic for nic in additional if nic not in taken):
        in_lan = any(one.parent == nic for one in node.attachments) and (_lan(topology) or not topology.uplink)
        nics.append(_nic(lab, node, nic, "management" if in_lan else "uplink", f"h{index}u{number}"))
    return tuple(nics)


def _nic(lab: str, node: "Node", nic: str, bridge: str, end: str) -> NicPlan:
    """Plan a NIC with its configured MAC address, or else with a stable address that is unique to this lab."""
    configured = dict(node.pins).get(nic)
    return NicPlan(nic, configured or _mac(lab, node.name, nic), bridge, end)


def _mac(lab: str, host: str, nic: str) -> str:
    digest = hashlib.sha256(f"{lab}/{host}/{nic}".encode()).hexdigest()
    return ":".join(["02", *(digest[i : i + 2] for i in range(0, 10, 2))])
