"""The sections for additional Incus networks, network ACLs and DNS zones."""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, StringConstraints

from meshctl.topology.section import Section
from meshctl.topology.values import (
    MOST_ENTRIES,
    EitherAddress,
    EitherNetwork,
    Interface4,
    Interface6,
    Name,
    NicName,
    NodeName,
    Range,
    Range6,
    SettingName,
    SettingValue,
    VlanId,
    ZoneName,
    pattern_parser,
)

RecordName = Annotated[str, StringConstraints(pattern=r"^(@|[A-Za-z0-9_*][A-Za-z0-9_.*-]{0,62})$")]
Record = Annotated[str, StringConstraints(pattern=r"^[A-Z]{1,10} [ -~]{1,1024}$")]
Config = dict[SettingName, SettingValue]
HEALTH_CHECK = "healthcheck"
_CONFIG = "Additional Incus configuration keys"


@dataclass(frozen=True, slots=True)
class PortTarget:
    """A port forwarding rule.

    Port lists are strings, as in Incus. If `to_ports` is empty, the target ports are the same as the listen ports.
    """

    protocol: str
    ports: str
    addresses: tuple[IPv4Address | IPv6Address, ...]
    to_ports: str = ""
    guests: tuple[str, ...] = ()
    """The targets that are written as names of instances, and whose addresses are not known."""

    def __str__(self) -> str:
        to = ",".join(map(str, (*self.addresses, *self.guests)))
        return f"{self.protocol} {self.ports} -> {to}" + (f" port {self.to_ports}" if self.to_ports else "")


_PORTS = r"[0-9]{1,5}(?:-[0-9]{1,5})?(?:,[0-9]{1,5}(?:-[0-9]{1,5})?){0,63}"
_TO = r"[0-9A-Za-z.:/_-]{1,127}(?:,[0-9A-Za-z.:/_-]{1,127}){0,63}"
_GUEST = re.compile(r"([^/]+/)?[A-Za-z][A-Za-z0-9-]*")


def _target(protocol: str, ports: str, to: str, to_ports: str | None) -> PortTarget:
    guests = tuple(one for one in to.split(",") if _GUEST.fullmatch(one))
    addresses = tuple(ip_address(one) for one in to.split(",") if one not in guests)
    return PortTarget(protocol, ports, addresses, to_ports or "", guests)


Target = Annotated[
    PortTarget,
    pattern_parser(
        rf"(tcp|udp) ({_PORTS}) *-> *({_TO})(?: port ({_PORTS}))?",
        _target,
        "ports are written `tcp 80,443 -> 10.20.1.10` or, with a different target port, "
        "`tcp 80 -> 10.20.1.10 port 8080`",
    ),
]


class RuleSection(Section):
    """A rule of a network ACL. The keys are the same as in Incus."""

    action: Literal["allow", "allow-stateless", "drop", "reject"] = Field(
        description="The action for matching packets."
    )
    protocol: Literal["tcp", "udp", "icmp4", "icmp6"] | None = Field(
        None, description="The protocol to match. Default: all protocols."
    )
    source: SettingValue | None = Field(
        None,
        description="A comma-separated list of sources: prefixes, address ranges or, on an OVN network, `@external`. "
        "Before Incus 7.0.2, ACL names and `@internal` match only instances on the same host.",
    )
    destination: SettingValue | None = Field(
        None,
        description="A comma-separated list of destinations, in the same format as `source`. Default: `@external` "
        "for an egress rule that allows traffic on an OVN network, and otherwise all destinations.",
    )
    source_port: SettingValue | None = Field(None, description="A comma-separated list of source ports or port ranges.")
    destination_port: SettingValue | None = Field(
        None, description="A comma-separated list of destination ports or port ranges."
    )
    icmp_type: SettingValue | None = Field(None, description="The ICMP type number to match.")
    icmp_code: SettingValue | None = Field(None, description="The ICMP code number to match.")
    state: Literal["enabled", "disabled", "logged"] = Field(
        "enabled", description="The state of the rule. `logged` enables the rule and logs matching packets."
    )
    description: SettingValue | None = Field(None, description="A description of the rule.")


class AclSection(Section):
    """A network ACL, which filters traffic to and from instances. Traffic that no rule allows is rejected."""

    ingress: list[RuleSection] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="Rules for traffic to instances."
    )
    egress: list[RuleSection] = Field(
        default_factory=list, max_length=MOST_ENTRIES, description="Rules for traffic from instances."
    )


class ZoneSection(Section):
    """A DNS zone that Incus fills with the names of instances."""

    records: dict[RecordName, list[Record]] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Custom records, by name. Each record is a type and a value, such as `A 203.0.113.10`.",
    )
    config: Config = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description=f"{_CONFIG}, such as `dns.nameservers`."
    )


class ForwardSection(Section):
    """An uplink address whose traffic is forwarded to instances.

    The value of `target` or of `ports` can be written alone instead of this section.
    """

    target: EitherAddress | None = Field(
        None, description="The instance address that receives all traffic not matched by `ports`."
    )
    ports: list[Target] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The ports to forward, such as `tcp 80,443 -> 10.20.1.10`.",
    )


class BalancerSection(Section):
    """An uplink address whose connections are distributed over several instances.

    The value of `ports` can be written alone instead of this section.
    """

    ports: list[Target] = Field(
        min_length=1,
        max_length=MOST_ENTRIES,
        description="The ports and their backends, such as `tcp 80,443 -> web1,10.20.1.11`. A name is that of an "
        "instance with a fixed address in this network.",
    )
    config: Config = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description=f"{_CONFIG}, such as `healthcheck`."
    )

    @property
    def has_health_check(self) -> bool:
        """Whether OVN probes the backends."""
        return self.config.get(HEALTH_CHECK, "").lower() in {"true", "1", "yes", "on"}


def _short(value: Any) -> Any:
    if isinstance(value, dict | Section):
        return value
    return {"ports" if isinstance(value, list) else "target": value}


Forwards = dict[
    EitherAddress,
    Annotated[ForwardSection, BeforeValidator(_short, json_schema_input_type=str | list[str] | ForwardSection)],
]
Balancers = dict[
    EitherAddress,
    Annotated[BalancerSection, BeforeValidator(_short, json_schema_input_type=list[str] | BalancerSection)],
]


class NetworkSection(Section):
    """An additional Incus network. See docs/how-to/networks.md."""

    type: Literal["ovn", "lan", "bridge", "physical", "macvlan"] = Field(
        "ovn",
        description="The network type. `ovn` spans all hosts behind a router, and `lan` puts instances directly into "
        "your LAN (docs/how-to/uplink.md). `bridge` is local to each host. `physical` is an existing network that OVN "
        "networks can use as an uplink. `macvlan` is like `lan`, but an instance cannot reach its own host.",
    )
    default: bool = Field(False, description="Whether new instances use this network instead of `incus.network`.")
    address: Interface4 | None = Field(
        None,
        description="The IPv4 router address of an OVN or bridge network, with prefix length. By default Incus "
        "chooses a free subnet.",
    )
    address6: Interface6 | None = Field(
        None, description="The IPv6 router address, with prefix length. Default: no IPv6."
    )
    nat: bool = Field(
        True,
        description="Whether outgoing traffic uses NAT. If false, instances keep their addresses on the uplink; see "
        "`uplink.routes` and `uplink.bgp.announce`.",
    )
    nat6: bool | None = Field(None, description="Whether outgoing IPv6 traffic uses NAT. Default: the value of `nat`.")
    uplink: Name | None = Field(
        None,
        description="The physical or bridge network that an OVN network uses as its uplink, or `none` for an "
        "isolated network. Default: `incus.uplink`.",
    )
    acls: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The ACLs that apply to all instances on an OVN or bridge network. In the LAN, set `acls` on each "
        "instance's interface.",
    )
    zone: ZoneName | None = Field(None, description="The DNS zone that lists the instances on the network.")
    forwards: Forwards = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Network forwards, by their listen address on the uplink.",
    )
    load_balancers: Balancers = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Load balancers, by their listen address on the uplink.",
    )
    peers: list[Name] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The OVN networks to peer with. Traffic between peers stays inside OVN. Only one of the two "
        "networks needs to list the other.",
    )
    nic: NicName | None = Field(
        None,
        description="The interface that connects the network on every host. Only `lan` and `macvlan` networks can "
        "share it with the host; they default to the uplink's NIC and VLAN, or else to the management NIC.",
    )
    bridge: NicName | None = Field(
        None,
        description="The bridge that meshctl creates for a `lan` network on the management NIC. The host's address "
        "moves to it. Default: `br-lan`, unless that interface is already a bridge or belongs to the uplink.",
    )
    nodes: dict[NodeName, NicName] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Overrides `nic` for individual hosts."
    )
    vlan: VlanId | None = Field(
        None, description="The id of the network's VLAN on `nic`. The VLAN interface is created for you."
    )
    gateway: Interface4 | None = Field(
        None, description="The IPv4 router address of a physical, `lan` or `macvlan` network, with prefix length."
    )
    range: Range | None = Field(
        None,
        description="The IPv4 addresses of a physical or bridge network that OVN may use, written as `first-last`.",
    )
    gateway6: Interface6 | None = Field(
        None, description="The IPv6 router address of a physical, `lan` or `macvlan` network, with prefix length."
    )
    range6: Range6 | None = Field(
        None,
        description="The IPv6 addresses of a physical network that OVN may use. By default the OVN routers choose "
        "their own addresses.",
    )
    routes: list[EitherNetwork] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The prefixes that the upstream router forwards to a physical network. "
        "Networks without NAT can use them.",
    )
    dns: list[EitherAddress] = Field(
        default_factory=list,
        max_length=8,
        description="The DNS servers. A physical network defaults to those of the hosts. In a `lan` or `macvlan` "
        "network, they apply to instances with a fixed address, and default to the router.",
    )
    search: list[ZoneName] = Field(
        default_factory=list,
        max_length=6,
        description="The DNS search domains of instances with a fixed address in a `lan` or `macvlan` network.",
    )
    config: Config = Field(default_factory=dict, max_length=MOST_ENTRIES, description=f"{_CONFIG}.")

    @property
    def translated6(self) -> bool:
        """Whether outgoing IPv6 traffic uses NAT."""
        return self.nat if self.nat6 is None else self.nat6

    @property
    def in_lan(self) -> bool:
        """Whether the network's instances are directly in an existing network."""
        return self.type in {"lan", "macvlan"}

    @property
    def can_be_uplink(self) -> bool:
        """Whether OVN networks can use this network as their uplink."""
        return self.type in {"bridge", "physical"}

    def nic_of(self, node: str) -> str:
        """Return the NIC that the network uses on a host, or "" if there is none."""
        return self.nodes.get(node) or self.nic or ""
