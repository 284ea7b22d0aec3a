"""Pydantic models for the sections of the topology file.

Other code does not use the models of nodes and cables directly. It uses the classes in `model.py`, in which all
addresses are filled in. The models in `settings.py` are used directly. The page docs/reference/topology.md is generated
from the field descriptions.
"""

from ipaddress import IPv4Interface, IPv6Interface
from typing import Annotated, Literal, Self

from pydantic import ConfigDict, Field, ValidationInfo, field_validator, model_validator

from meshctl.topology.bgp import BgpSection
from meshctl.topology.machines import Bmc, Install, NodeInstall
from meshctl.topology.section import Section, short_form
from meshctl.topology.settings import Settings
from meshctl.topology.storage import Disk
from meshctl.topology.values import (
    MOST_CABLES,
    MOST_ENTRIES,
    MOST_NODES,
    Address,
    Address6,
    AddressOrName,
    AddressRange,
    BondMode,
    ClusterName,
    DevicePath,
    DiskPath,
    EitherAddress,
    EitherNetwork,
    Ends,
    HostKey,
    Interface,
    Interface4,
    Interface6,
    Mac,
    MeshNetwork,
    Mtu,
    Network,
    Network6,
    NicName,
    NodeName,
    Range,
    Range6,
    RendererName,
    Strand,
    VlanId,
)


class BondSettings(Section):
    """The settings of the bonding driver, which are the same for a cable and for the LAN."""

    mode: BondMode = Field(
        "802.3ad",
        description="The bonding mode. `802.3ad` uses LACP. "
        "`active-backup` uses the first member link as long as it works.",
    )
    lacp_rate: Literal["fast", "slow"] = Field(
        "fast", description="How often LACP packets are sent: every second (`fast`) or every 30 seconds (`slow`)."
    )
    hash: Literal["layer2", "layer2+3", "layer3+4"] = Field(
        "layer3+4",
        description="The transmit hash policy, which selects the member link for a connection in the "
        "modes `802.3ad` and "
        "`balance-xor`.",
    )
    min_links: int = Field(
        1,
        ge=1,
        le=16,
        description="The number of member links that must be up for the bond to have a carrier, in mode `802.3ad`.",
    )


class LanBond(BondSettings):
    """A bond that connects a host to the LAN. A bond without other settings can be written as just the list `nics`."""

    nics: tuple[NicName, ...] = Field(
        min_length=1,
        max_length=16,
        description="The members of the bond. The first is the NIC that the host's own network configuration uses. "
        "The bond takes over its MAC address and its settings.",
    )


class NodeSection(Section):
    """A host of the cluster."""

    address: AddressOrName = Field(
        description="The management address at which meshctl reaches the host over SSH: IPv4, IPv6 or a DNS name."
    )
    disks: tuple[Annotated[Disk, short_form("path", DiskPath | Disk)], ...] = Field(
        default_factory=tuple,
        max_length=MOST_ENTRIES,
        description="The disks to use for Ceph OSDs. They must be empty.",
    )
    witness: bool = Field(
        False, description="Whether the host only votes. A witness has no disks and runs no instances."
    )
    instances: bool = Field(True, description="Whether the host runs instances. A witness never does.")
    id: int | None = Field(
        None,
        ge=1,
        le=16383,
        description="The node id, from which the host's addresses are derived. "
        "Default: the number at the end of the node's "
        "name.",
    )
    loopback: Address | None = Field(
        None, description="The host's stable IPv4 address in the mesh. Default: `mesh.loopbacks` plus the node id."
    )
    loopback6: Address6 | None = Field(
        None, description="The host's stable IPv6 address in the mesh. Default: `mesh.loopbacks6` plus the node id."
    )
    management_nic: NicName = Field(
        "eth0",
        description="The interface that has the management address. meshctl leaves its settings alone, but can "
        "add a bridge or a VLAN to it.",
    )
    bond: Annotated[LanBond, short_form("nics", tuple[NicName, ...] | LanBond)] | None = Field(
        None,
        description="The NICs from which meshctl creates the bond that `management_nic` names, such as `bond0`, or "
        "`bond0.10` for a VLAN on it. See docs/how-to/links.md.",
    )
    uplink_nic: NicName | None = Field(None, description="The host's NIC on the uplink network. Default: `uplink.nic`.")
    segment_nic: NicName | None = Field(
        None, description="The host's NIC on the shared switch. Default: `segment.nic`."
    )
    macs: dict[NicName, Mac] = Field(
        default_factory=dict,
        description="MAC addresses by NIC name, for cable and uplink NICs. "
        "Each entry binds the name to the NIC with that MAC address.",
    )
    paths: dict[NicName, DevicePath] = Field(
        default_factory=dict,
        description="Device paths by NIC name, such as `pci-0000:00:0d.2`. Each entry binds the name to the NIC in "
        "that slot. Use it instead of `macs` for Thunderbolt ports.",
    )
    host_key: HostKey | None = Field(
        None, description="The public SSH key that the host must present, such as `ssh-ed25519 AAAA…`."
    )
    renderer: RendererName | None = Field(
        None, description="The program that configures this host's links at boot. Default: `mesh.renderer`."
    )
    install: NodeInstall = Field(NodeInstall(), description="How `meshctl installer` recognises and installs the host.")
    bmc: Bmc | None = Field(None, description="The host's BMC, for `meshctl power` and `meshctl doctor`.")


class BondSection(BondSettings):
    """A bond of several physical links that acts as one mesh cable.

    meshctl creates a bond interface on both hosts, with the interface names given in `cable`.
    """

    strands: list[Strand] = Field(
        min_length=1,
        max_length=16,
        description="The member links of the bond, each written as `eth1 <-> eth2`. "
        "The left NIC is on the first host of `cable`, and "
        "the right NIC is on the second.",
    )


class CableSection(Section):
    """A cable between two hosts. A cable without other settings can be written as just the `cable` string."""

    cable: Ends = Field(description="The two ends of the cable, such as `node1:eth1 <-> node2:eth2`.")
    prefix: Network | None = Field(None, description="The /30 or /31 of this cable. Default: a /30 from `mesh.links`.")
    addresses: tuple[Interface, Interface] | None = Field(
        None,
        description="The addresses of the two ends with prefix length, in the same order as in `cable`. Cannot be "
        "combined with `prefix`.",
    )
    mtu: Mtu | None = Field(None, description="The MTU of both ends. Default: `mesh.mtu`.")
    cost: int | None = Field(
        None, ge=1, le=65535, description="The OSPF cost of both ends. By default FRR chooses the cost."
    )
    switch: bool = Field(
        False,
        description="Whether there is a switch between the two ends. An unexpected switch is reported as a wiring "
        "error.",
    )
    bond: BondSection | None = Field(
        None, description="The bond settings, if the cable consists of several physical links."
    )
    vlan: VlanId | None = Field(
        None,
        description="A VLAN id. The cable uses this VLAN on both NICs or bonds, through an interface such as "
        "`eth1.100`.",
    )


class SegmentSection(Section):
    """A shared switch that connects all hosts in one flat subnet, instead of direct cables or in addition to them."""

    nic: NicName = Field(
        description="The NIC that connects each host to the switch. It can be the management NIC; without `vlan`, the "
        "hosts then use their management addresses. See docs/how-to/links.md."
    )
    vlan: VlanId | None = Field(
        None, description="A VLAN id for the cluster's traffic. meshctl creates an interface such as `eth0.100`."
    )
    prefix: Network | None = Field(
        None,
        description="The subnet on the switch. Each host's address is this prefix plus its node id. Default: "
        "`mesh.links`, if the topology has no cables.",
    )
    mtu: Mtu | None = Field(
        None,
        description="The MTU on the switch. Default: `mesh.mtu`, but at most 1500 on the management NIC of a cluster "
        "that also has cables.",
    )
    cost: int | None = Field(
        None,
        ge=1,
        le=65535,
        description="The OSPF cost of the NICs on the switch. Default: 2000 on the management NIC, so that cables "
        "are preferred. Otherwise FRR chooses the cost.",
    )


class MeshSection(Section):
    """The address ranges and link settings of the mesh."""

    model_config = ConfigDict(json_schema_extra={"anyOf": [{"required": ["loopbacks"]}, {"required": ["loopbacks6"]}]})

    loopbacks: MeshNetwork | None = Field(
        None, description="The IPv4 prefix for loopback addresses. Each node gets one /32."
    )
    links: MeshNetwork | None = Field(
        None,
        description="The IPv4 prefix for cables. Each cable gets one /30. Without this key, the cables are unnumbered, "
        "unless every cable has its own `prefix` or `addresses`.",
    )
    loopbacks6: Network6 | None = Field(
        None,
        description="The IPv6 prefix for loopback addresses. Each node gets one /128, which is routed over "
        "unnumbered cables. Without `loopbacks`, the mesh is IPv6 only.",
    )
    mtu: Mtu = Field(1500, description="The default MTU of the cables.")
    renderer: RendererName = Field(
        "auto",
        description="The program that configures the hosts' links at boot. `auto` selects the program that each host "
        "already uses.",
    )


class Uplink(Section):
    """The physical network that connects the OVN routers to the outside. See docs/how-to/uplink.md."""

    nic: NicName | None = Field(
        None,
        description="The interface that connects each host to the uplink network: a NIC without a host address, or "
        "an existing bridge. To use a NIC that has the host's address, also set `bridge`. "
        "Default: each host's `management_nic`.",
    )
    vlan: VlanId | None = Field(
        None, description="The VLAN id of the uplink network. meshctl creates the VLAN interface, such as `eth3.200`."
    )
    bridge: NicName | None = Field(
        None,
        description="The name of a Linux bridge that meshctl creates on the NIC or VLAN. "
        "Set this key if other virtual machines or containers "
        "share the NIC, or if the hosts have only one NIC in the LAN. "
        "If the NIC has the host's address, that address moves to the "
        "bridge. Default: no bridge, or `br-uplink` with `bgp` or with a `lan` network on the same NIC "
        "(`br-lan` on the management NIC).",
    )
    gateway: Interface4 | None = Field(
        None, description="The IPv4 address of the network's router, with prefix length."
    )
    range: Range | None = Field(
        None, description="The IPv4 addresses that OVN may use, written as `first-last`. Required with `gateway`."
    )
    gateway6: Interface6 | None = Field(
        None,
        description="The IPv6 address of the network's router, with prefix length. It can be set with or without "
        "`gateway`.",
    )
    range6: Range6 | None = Field(
        None,
        description="The IPv6 addresses that OVN may use, written as `first-last`. By default the OVN routers choose "
        "their own addresses.",
    )
    routes: list[EitherNetwork] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The prefixes that the upstream router forwards to the uplink network. "
        "Incus networks without NAT can use them.",
    )
    dns: list[EitherAddress] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The DNS servers for instances. Default: the DNS servers of the hosts.",
    )
    bgp: BgpSection | None = Field(
        None, description="Configures the hosts as BGP routers on the uplink. See docs/how-to/bgp.md."
    )

    @field_validator("range", "range6")
    @classmethod
    def _beside_the_gateway(cls, value: AddressRange | None, info: ValidationInfo) -> AddressRange | None:
        gateway = info.data.get("gateway6" if info.field_name == "range6" else "gateway")  # None if it is invalid
        if value and gateway and not value.fits(gateway):
            text = (
                f"the range must lie within {gateway.network}, be in ascending order, and exclude the gateway "
                f"{gateway.ip}"
            )
            raise ValueError(text)
        return value

    @model_validator(mode="after")
    def _whole(self) -> Self:
        missing = {
            "gateway": not self.gateway and (self.range or self.bgp or not self.gateway6),
            "range": self.gateway and not self.range,
            "gateway6": self.range6 and not self.gateway6,
        }
        for key, lacks in missing.items():
            if lacks:
                other = "; for an IPv6-only uplink, set 'gateway6'" if key == "gateway" and not self.gateway6 else ""
                raise ValueError(f"the key {key!r} is missing here{other}")
        return self

    @property
    def gateway4(self) -> IPv4Interface:
        """The IPv4 gateway, which always exists if `bgp` is configured. Raises ValueError if the uplink has none."""
        if self.gateway is None:
            raise ValueError("this uplink has no IPv4 gateway")
        return self.gateway

    @property
    def gateways(self) -> tuple[IPv4Interface | IPv6Interface, ...]:
        """The configured IPv4 and IPv6 gateway addresses."""
        return tuple(one for one in (self.gateway, self.gateway6) if one)

    @property
    def held_by_hosts(self) -> bool:
        """Whether the hosts share the gateway address through VRRP."""
        return self.bgp is not None and self.bgp.vrrp is not None


class Document(Section, Settings):
    """The top-level keys of a topology file."""

    cluster: ClusterName = Field(
        description="The name of the cluster: up to 40 lowercase letters, digits and hyphens. It must start with a "
        "letter and must not end with a hyphen."
    )
    nodes: dict[NodeName, NodeSection] = Field(min_length=1, max_length=MOST_NODES, description="The hosts by name.")
    voters: list[NodeName] | None = Field(
        None,
        min_length=1,
        max_length=MOST_NODES,
        description="The three or five hosts that run the Ceph monitors and the OVN databases. Default: all hosts.",
    )
    cables: list[Annotated[CableSection, short_form("cable", str | CableSection)]] = Field(
        default_factory=list,
        max_length=MOST_CABLES,
        description="The cables between the hosts, each written as `node1:eth1 <-> node2:eth2`.",
    )
    segment: SegmentSection | None = Field(None, description="A shared switch that connects all hosts.")
    mesh: MeshSection
    install: Install = Install()
    uplink: Uplink | None = Field(
        None,
        description="The network that connects instances to the outside. Without an uplink, OVN networks are isolated.",
    )
