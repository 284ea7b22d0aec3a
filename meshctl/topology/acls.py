"""Look up the network ACLs that filter interfaces, and the rules that Incus gets for them."""

from collections.abc import Iterator, Mapping

from meshctl.topology.instance_resources import has_own_networks, network_type
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.model import Topology
from meshctl.topology.networks import AclSection, RuleSection
from meshctl.topology.positions import Path as YamlPath

OPTION = "security.acls"
EXTERNAL = "@external"
"""The selector for everything beyond the router of an OVN network. Incus rejects it on a bridge."""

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
    """Return the ACLs of `incus.acls` as Incus gets them, and meshctl's own ACL if an interface needs it."""
    acls = dict(topology.incus.acls)
    acls |= {name: _with_external_egress(acls[name]) for name in _ovn_only_acls(topology)}
    for entry in entries(topology.incus.instances):
        if any(DHCP_ACL in acls_of_nic(topology, entry, nic) for nic in entry.section.networks.values()):
            return {DHCP_ACL: _DHCP_RULES, **acls}
    return acls


def allows_any_destination(rule: RuleSection) -> bool:
    """Return whether an egress rule allows all destinations. In OVN, it overrides the neighbours' default rules."""
    return rule.action.startswith("allow") and not rule.destination


def _with_external_egress(acl: AclSection) -> AclSection:
    limit = {"destination": EXTERNAL}
    egress = [rule.model_copy(update=limit) if allows_any_destination(rule) else rule for rule in acl.egress]
    return acl.model_copy(update={"egress": egress})


def _ovn_only_acls(topology: Topology) -> set[str]:
    """Return the ACLs that filter no bridge. If there is a bridge, an unused ACL may have been put on it by hand."""
    names, types = set(topology.incus.acls), network_types_by_acl(topology)
    if any(network.type in BRIDGED for network in topology.incus.networks.values()):
        names &= types.keys()
    return {name for name in names if not BRIDGED & types.get(name, set())}


def network_types_by_acl(topology: Topology) -> dict[str, set[str]]:
    """Return the types of the networks on which the topology uses each ACL."""
    found: dict[str, set[str]] = {}
    for kind, names in _uses(topology):
        for name in names:
            found.setdefault(name, set()).add(kind)
    return found


def _uses(topology: Topology) -> Iterator[tuple[str, list[str]]]:
    networks = topology.incus.networks
    for network in networks.values():
        yield network.type, [*network.acls, *split_list(network.config.get(OPTION))]
    for entry in entries(topology.incus.instances):
        for nic in entry.section.networks.values():
            yield network_type(topology, entry, nic.network), list(nic.acls)
    for _, device in devices_with_acls(topology):
        section = networks.get(device.get("network", ""))
        unlisted = "bridge" if device.get("nictype") == "bridged" else "ovn"
        yield section.type if section else unlisted, split_list(device[OPTION])


def devices_with_acls(topology: Topology) -> Iterator[tuple[YamlPath, Mapping[str, str]]]:
    """Yield the devices of the profiles and instances that name ACLs of the project `default`, with their places."""
    incus = topology.incus
    owners: dict[YamlPath, Mapping[str, Mapping[str, str]]] = {
        ("incus", "profiles", name): profile.devices for name, profile in incus.profiles.items()
    }
    for project, section in incus.projects.items():
        if not section.uplinks:
            owners |= {
                ("incus", "projects", project, "profiles", name): one.devices for name, one in section.profiles.items()
            }
    for entry in entries(incus.instances):
        if not has_own_networks(topology, entry):
            owners["incus", "instances", entry.key] = entry.section.devices
    for where, devices in owners.items():
        yield from (((*where, "devices", name), device) for name, device in devices.items() if device.get(OPTION))


def split_list(text: str | None) -> list[str]:
    """Return the items of a comma-separated list of Incus, such as the sources of a rule."""
    return [word.strip() for word in (text or "").split(",") if word.strip()]
