"""Lint rules for network ACLs, and for the interfaces that they filter."""

import re
from collections.abc import Iterator

from meshctl.topology.acls import (
    BRIDGED,
    OPTION,
    all_acls,
    allows_any_destination,
    devices_with_acls,
    network_types_by_acl,
    split_list,
)
from meshctl.topology.instance_resources import has_own_networks, network_type
from meshctl.topology.instances import Entry, InstanceNic, entries
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.networks import AclSection, RuleSection
from meshctl.topology.positions import Path as YamlPath

_EVERYWHERE = frozenset({"0.0.0.0/0", "::/0"})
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
    known = all_acls(topology)
    for where, entry, nic in _filtered_nics(topology):
        kind = network_type(topology, entry, nic.network)
        if has_own_networks(topology, entry):
            yield where, f"the project {entry.project} has its own networks and ACLs; delete this key"
        elif kind in {"macvlan", "physical"}:
            yield where, f"Incus does not filter a {kind} network; give {nic.network} the type lan, or delete this key"
        elif kind in BRIDGED and entry.project != "default":
            yield where, f"on a {kind} network, only instances of the project default can have ACLs; delete this key"
        for name in nic.acls:
            if name not in known:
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


@rule(Severity.RISK)
def acl_source(topology: Topology) -> Iterator[Hit]:
    """Check that no ingress rule has `@internal` or the name of an ACL as its source, unless `incus_series` is 7.0.

    Before Incus 7.0.2, such a source matches only if both instances are on the same host. After maintenance or healing
    has moved one of them, a rule that blocked a connection lets it through, and one that allowed it no longer does.
    """
    if topology.incus_series == "7.0":
        return
    newer = "" if topology.incus_series else ", or set `incus_series: 7.0` if the cluster runs that series"
    for name in topology.incus.acls:
        for where, one in _enabled_rules(topology, name, "ingress"):
            for source in split_list(one.source):
                fault = f"before Incus 7.0.2, {source} matches only instances on the same host"
                if source in _INTERNAL:
                    yield (*where, "source"), f"{fault}; write {_subnets(topology, name)} instead{newer}"
                elif source in topology.incus.acls:
                    advice = "write the fixed addresses or the subnet of those instances"
                    yield (*where, "source"), f"{fault}; {advice}{newer}"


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


@rule(Severity.RISK)
def acl_egress(topology: Topology) -> Iterator[Hit]:
    """Check that the ACLs on an OVN network do not allow egress to every destination.

    Within an OVN network, such a rule also opens the ports that the ACLs of the receiver leave closed. A rule without a
    destination therefore gets `@external`. That is impossible if the ACL also filters a bridge or the LAN.
    """
    fault = "this rule opens the closed ports of the other instances in an OVN network to the sender"
    for name, types in network_types_by_acl(topology).items():
        if "ovn" not in types:
            continue
        for where, one in _enabled_rules(topology, name, "egress"):
            if allows_any_destination(one) and types & BRIDGED:
                yield where, f"{fault}; use a copy of {name} for the interfaces in the LAN or on a bridge"
            elif one.action.startswith("allow") and _EVERYWHERE.intersection(split_list(one.destination)):
                yield where, f"{fault}; delete its destination"


@rule(Severity.RISK)
def acl_option(topology: Topology) -> Iterator[Hit]:
    """Check that no `lan` network has the Incus option `security.acls`.

    Incus accepts the option there, but it filters nothing, so all ports of the instances stay open.
    """
    for name, network in topology.incus.networks.items():
        if network.type == "lan" and OPTION in network.config:
            advice = "delete it, and set `acls` on the instances' interfaces"
            yield ("incus", "networks", name, "config", OPTION), f"this option filters nothing in the LAN; {advice}"


@rule(Severity.WARNING)
def acl_names(topology: Topology) -> Iterator[Hit]:
    """Check that the sources of rules and the Incus option `security.acls` name only ACLs of the topology.

    Incus rejects a name that it does not know. This is only a warning, because you may have created the ACL in Incus.
    """
    known = all_acls(topology)
    for name in topology.incus.acls:
        for where, one in _enabled_rules(topology, name, "ingress"):
            for source in split_list(one.source):
                if not (source in known or _ADDRESS.fullmatch(source) or source.startswith(("@", "#", "$"))):
                    yield (*where, "source"), _unknown_acl(topology, source)
    for where, device in devices_with_acls(topology):
        for name in split_list(device[OPTION]):
            if name not in known:
                yield (*where, OPTION), _unknown_acl(topology, name)


@rule(Severity.WARNING)
def acl_dhcp(topology: Topology) -> Iterator[Hit]:
    """Check that the Incus option `security.acls` on a device in the LAN does not block DHCP.

    The instance would get no address from your DHCP server. With `acls` on an interface, meshctl allows the replies.
    """
    known = all_acls(topology)
    for where, device in devices_with_acls(topology):
        names, lan = split_list(device[OPTION]), topology.incus.networks.get(device.get("network", ""))
        if (
            lan
            and lan.type == "lan"
            and known.keys() >= set(names)
            and not _allows_dhcp([known[name] for name in names])
        ):
            nic = f"{where[-1]}: {{network: {device['network']}, acls: [{', '.join(names)}]}}"
            yield (*where, OPTION), f"these ACLs block DHCP; instead of this device, write `networks: {{{nic}}}`"


def _allows_dhcp(acls: list[AclSection]) -> bool:
    """Return whether an ingress rule of these ACLs may allow the replies of a DHCP server."""
    for one in (one for acl in acls for one in acl.ingress):
        has_port = not one.destination_port or _DHCP_CLIENT_PORT in split_list(one.destination_port)
        if one.action == "allow" and one.protocol in {None, "udp"} and has_port:
            return True
    return False
