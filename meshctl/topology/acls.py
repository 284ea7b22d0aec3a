"""Look up the network ACLs that filter the interfaces of `incus.instances`."""

from meshctl.topology.instance_resources import network_type
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.model import Topology
from meshctl.topology.networks import AclSection, RuleSection

BRIDGED = frozenset({"lan", "bridge"})
"""The network types whose interfaces Incus filters with nftables. OVN filters those of the type `ovn`."""

DHCP_ACL = "meshctl-dhcp"
"""The name of the ACL that lets a filtered interface on a bridge get its addresses.

OVN allows this traffic by itself. On a bridge, Incus 6.0 allows only ARP and neighbour solicitation, and Incus 7.0 adds
only the DHCP server of the host.
"""

_ROUTER_SOLICITATION, _ROUTER_ADVERTISEMENT = "133", "134"
_DHCP_RULES = AclSection(
    ingress=[
        RuleSection(action="allow", protocol="udp", source_port="67", destination_port="68"),
        RuleSection(action="allow", protocol="udp", source="fe80::/10", destination_port="546"),
        RuleSection(action="allow", protocol="icmp6", icmp_type=_ROUTER_ADVERTISEMENT),
    ],
    egress=[
        RuleSection(action="allow", protocol="udp", source_port="68", destination_port="67"),
        RuleSection(action="allow", protocol="udp", destination="ff02::1:2/128", destination_port="547"),
        RuleSection(action="allow", protocol="icmp6", icmp_type=_ROUTER_SOLICITATION),
    ],
)


def acls_of_nic(topology: Topology, entry: Entry, nic: InstanceNic) -> list[str]:
    """Return the names of the ACLs that meshctl assigns to an interface."""
    names = list(nic.acls)
    if names and network_type(topology, entry, nic.network) in BRIDGED:
        names.append(DHCP_ACL)
    return list(dict.fromkeys(names))


def all_acls(topology: Topology) -> dict[str, AclSection]:
    """Return the ACLs of `incus.acls`, and meshctl's own ACL if an interface needs it."""
    for entry in entries(topology.incus.instances):
        if any(DHCP_ACL in acls_of_nic(topology, entry, nic) for nic in entry.section.networks.values()):
            return {DHCP_ACL: _DHCP_RULES, **topology.incus.acls}
    return dict(topology.incus.acls)


def split_list(text: str | None) -> list[str]:
    """Return the items of a comma-separated list of Incus, such as the sources of a rule."""
    return [word.strip() for word in (text or "").split(",") if word.strip()]
