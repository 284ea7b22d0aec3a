"""Lint rules for network ACLs, and for the interfaces that they filter."""

import re
from collections.abc import Iterator, Mapping

from meshctl.topology.acls import BRIDGED, all_acls, split_list
from meshctl.topology.instance_resources import has_own_networks, network_type
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.networks import RuleSection
from meshctl.topology.positions import Path as YamlPath

_KEY = "security.acls"
_INTERNAL = ("@internal", "#internal")
"""The selector for the instances of a network, and its deprecated spelling."""
_ADDRESS = re.compile(r"[0-9].*|.*:.*")
"""An address, prefix or range. The name of an ACL has no colon and does not begin with a digit."""
_DHCP_CLIENT_PORT = "68"


def _filtered_nics(topology: Topology) -> Iterator[tuple[YamlPath, Entry, InstanceNic]]:
    for entry in entries(topology.incus.instances):
        for name, nic in entry.section.networks.items():
            if nic.acls:
                yield ("incus", "instances", entry.key, "networks", name, "acls"), entry, nic


def _enabled_rules(topology: Topology, acl: str, *directions: str) -> Iterator[tuple[YamlPath, RuleSection]]:
    """Yield the rules of an ACL that are in effect, with their places. An unknown ACL has no rules."""
    section = topology.incus.acls.get(acl)
    for direction in directions:
        for index, one in enumerate(getattr(section, direction) if section else ()):
            if one.state != "disabled":
                yield ("incus", "acls", acl, direction, index), one


def _unknown_acl(topology: Topology, name: str) -> str:
    return f"there is no ACL {name}; known: {', '.join(sorted(topology.incus.acls)) or 'none'}"


@rule(Severity.ERROR)
def instance_acls(topology: Topology) -> Iterator[Hit]:
    """Check that the ACLs of an instance's interface exist, and that Incus can enforce them on its network.

    Incus filters only the interfaces on OVN networks and on bridges. On a bridge, Incus 6.0 looks for the ACLs in the
    instance's own project, and the instance does not start if they are in `default`.
    """
    for where, entry, nic in _filtered_nics(topology):
        kind = network_type(topology, entry, nic.network)
        if has_own_networks(topology, entry):
            yield where, f"the project {entry.project} has its own networks and ACLs; delete this key"
        elif kind in {"macvlan", "physical"}:
            yield where, f"Incus does not filter a {kind} network; give {nic.network} the type lan, or delete this key"
        elif kind in BRIDGED and entry.project != "default":
            yield where, f"on a {kind} network, only instances of the project default can have ACLs; delete this key"
        for name in nic.acls:
            if name not in all_acls(topology):
                yield where, _unknown_acl(topology, name)


@rule(Severity.ERROR)
def acl_on_bridge(topology: Topology) -> Iterator[Hit]:
    """Check that the ACLs of an interface on a `lan` or `bridge` network have only rules that nftables can enforce.

    ACL names, selectors such as `@internal`, and `allow-stateless` need OVN. The instance would not start.
    """
    for _, entry, nic in _filtered_nics(topology):
        if network_type(topology, entry, nic.network) not in BRIDGED:
            continue
        use = f"but {entry} has this ACL in {nic.network}"
        for name in nic.acls:
            for where, one in _enabled_rules(topology, name, "ingress", "egress"):
                if one.action == "allow-stateless":
                    yield (*where, "action"), f"allow-stateless needs an OVN network, {use}; write `action: allow`"
                for subject in (*split_list(one.source), *split_list(one.destination)):
                    if not _ADDRESS.fullmatch(subject):
                        yield where, f"{subject} needs an OVN network, {use}; write addresses or prefixes instead"


@rule(Severity.WARNING)
def acl_source(topology: Topology) -> Iterator[Hit]:
    """Check that no ingress rule has `@internal` or the name of an ACL as its source.

    Before Incus 7.0.2, such a source matches only if both instances are on the same host. A connection that works would
    fail after maintenance or healing has moved one of them. With `incus_series: 7.0`, only unknown names are reported.
    """
    matches_on_all_hosts = topology.incus_series == "7.0"
    for name in topology.incus.acls:
        for where, one in _enabled_rules(topology, name, "ingress"):
            for source in split_list(one.source):
                if matches_on_all_hosts and (source in _INTERNAL or source in topology.incus.acls):
                    continue
                fault = f"before Incus 7.0.2, {source} matches only instances on the same host"
                if source in _INTERNAL:
                    yield (*where, "source"), f"{fault}; write {_subnets(topology, name)} instead"
                elif source in topology.incus.acls:
                    yield (*where, "source"), f"{fault}; write the fixed addresses or the subnet of those instances"
                elif not (_ADDRESS.fullmatch(source) or source.startswith(("@", "#", "$"))):
                    yield (*where, "source"), _unknown_acl(topology, source)


def _subnets(topology: Topology, acl: str) -> str:
    """Describe the subnets of the networks in which an ACL is used, as far as the topology configures them."""
    incus = topology.incus
    names = {name for name, network in incus.networks.items() if acl in network.acls}
    names |= {nic.network for _, _, nic in _filtered_nics(topology) if acl in nic.acls}
    routers = list(topology.overlay) if incus.network in names else []
    for name, network in incus.networks.items():
        if name in names:
            routers += [one for one in (network.address, network.address6) if one]
    if not routers or len(names) > 1:
        return "the network's subnet"
    return f'`source: "{",".join(str(one.network) for one in routers)}"`'


@rule(Severity.WARNING)
def acl_egress(topology: Topology) -> Iterator[Hit]:
    """Check that the ACLs of an interface on an OVN network do not allow egress to every destination.

    Within an OVN network, such a rule also opens the ports that the ACLs of the receiver leave closed. Incus 7.0.2
    opens them on all hosts, and earlier versions on the sender's host. With `@external` as the destination, traffic
    within the network depends only on the ingress rules of its receiver, wherever the instances run.
    """
    for _, entry, nic in _filtered_nics(topology):
        if network_type(topology, entry, nic.network) != "ovn":
            continue
        fault = f"this rule opens the closed ports of other instances in {nic.network} to the sender"
        for name in nic.acls:
            for where, one in _enabled_rules(topology, name, "egress"):
                if one.action.startswith("allow") and not one.destination:
                    advice = 'add `destination: "@external"`, and use another ACL for any interface in the LAN'
                    yield where, f"{fault}; {advice}"


@rule(Severity.WARNING)
def acl_option(topology: Topology) -> Iterator[Hit]:
    """Check that the Incus option `security.acls` names ACLs of the topology, and that it has the intended effect.

    On a `lan` network itself, the option filters nothing. On a device in the LAN, it also blocks the replies of your
    DHCP server. An unknown name is only a warning, because you may have created the ACL in Incus.
    """
    for name, network in topology.incus.networks.items():
        if network.type == "lan" and _KEY in network.config:
            advice = "delete it, and set `acls` on the instances' interfaces"
            yield ("incus", "networks", name, "config", _KEY), f"this option filters nothing in the LAN; {advice}"
    for where, device in _devices(topology):
        names, lan = split_list(device.get(_KEY)), topology.incus.networks.get(device.get("network", ""))
        unknown = [name for name in names if name not in all_acls(topology)]
        for name in unknown:
            yield (*where, _KEY), _unknown_acl(topology, name)
        if names and not unknown and lan and lan.type == "lan" and not _allows_dhcp(topology, names):
            nic = f"{where[-1]}: {{network: {device['network']}, acls: [{', '.join(names)}]}}"
            yield (*where, _KEY), f"these ACLs block DHCP; instead of this device, write `networks: {{{nic}}}`"


def _devices(topology: Topology) -> Iterator[tuple[YamlPath, Mapping[str, str]]]:
    """Yield the devices of the profiles and instances that use the ACLs of the project `default`."""
    for name, profile in topology.incus.profiles.items():
        yield from ((("incus", "profiles", name, "devices", key), one) for key, one in profile.devices.items())
    for entry in entries(topology.incus.instances):
        if not has_own_networks(topology, entry):
            devices = entry.section.devices.items()
            yield from ((("incus", "instances", entry.key, "devices", key), one) for key, one in devices)


def _allows_dhcp(topology: Topology, names: list[str]) -> bool:
    """Return whether an ingress rule of these ACLs may allow the replies of a DHCP server."""
    for one in (one for name in names for one in all_acls(topology)[name].ingress):
        has_port = not one.destination_port or _DHCP_CLIENT_PORT in split_list(one.destination_port)
        if one.action == "allow" and one.protocol in {None, "udp"} and has_port:
            return True
    return False
