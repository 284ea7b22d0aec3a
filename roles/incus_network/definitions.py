"""Build the Incus definitions of the networks, ACLs and DNS zones in the topology's `incus` section."""

from collections.abc import Iterable, Mapping
from typing import Any

from meshctl.agent.names import PUBLISHED
from meshctl.services.incus import MARK
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.network_members import member_settings
from meshctl.services.incus.overlay import mtu
from meshctl.services.incus.resources import Declared
from meshctl.topology import Topology
from meshctl.topology.acls import all_acls, split_list
from meshctl.topology.domain import all_zones
from meshctl.topology.networks import (
    AclSection,
    BalancerSection,
    ForwardSection,
    NetworkSection,
    PortTarget,
    RuleSection,
)

from .uplink_config import ISOLATED, bridge_ranges, ingress, physical_settings, uplink_of

ACLS = "/1.0/network-acls"


def networks(topology: Topology) -> list[Wanted]:
    """Return the networks of `incus.networks`, with OVN networks last because their uplinks must exist first."""
    sections = topology.incus.networks.items()
    found = [network(topology, name, section) for name, section in sections]
    return sorted(found, key=lambda one: one.kind == "ovn")


def zones_and_acls(topology: Topology) -> list[Declared]:
    """Return the DNS zones and ACLs, which must exist before the networks that refer to them."""
    zones = [
        Declared(word="DNS zone", collection="/1.0/network-zones", name=name, fields={"config": zone.config})
        for name, zone in all_zones(topology).items()
    ]
    return [*zones, *_acls(all_acls(topology))]


def child_entries(topology: Topology) -> list[Declared]:
    """Return all DNS records, forwards and load balancers, and both sides of each peering."""
    records = [
        record(zone, name, entries)
        for zone, one in topology.incus.zones.items()
        for name, entries in one.records.items()
    ]
    return [*records, *(one for name in topology.incus.networks for one in _network_entries(topology, name))]


def _network_entries(topology: Topology, name: str) -> Iterable[Declared]:
    section = topology.incus.networks[name]
    yield from (forward(name, str(listen), one) for listen, one in section.forwards.items())
    yield from (balancer(name, str(listen), one) for listen, one in section.load_balancers.items())
    for other in sorted(peers(topology, name)):
        yield _peer(name, other)


def peers(topology: Topology, name: str) -> frozenset[str]:
    """Return the networks that are peered with this network, whichever side configures the peering."""
    section = topology.incus.networks[name]
    others = (other for other, one in topology.incus.networks.items() if name in one.peers)
    return frozenset({*section.peers, *others}) - {name}


def network(topology: Topology, name: str, section: NetworkSection) -> Wanted:
    """Return the Incus definition of one network in `incus.networks`."""
    builders = {"ovn": _ovn, "lan": _lan, "bridge": _bridge, "physical": _physical, "macvlan": _macvlan}
    config = builders[section.type](topology, name, section)
    settings = {key: value for key, value in config.items() if value} | section.config
    members = {node.name: member_settings(node, name, section) for node in topology.nodes}
    once = {MARK: "true"}
    if section.type in {"ovn", "bridge"} and section.address6 is None:
        once["ipv6.address"] = "none"
    kind = "bridge" if section.type == "lan" else section.type
    return Wanted("networks", name, kind, settings, members, {k: v for k, v in once.items() if k not in settings})


def _lan(_topology: Topology, _name: str, _section: NetworkSection) -> dict[str, str]:
    """Return the settings of a bridge without addresses and without DHCP. The lan role connects it to the LAN."""
    return {"ipv4.address": "none", "ipv6.address": "none"}


def _macvlan(topology: Topology, name: str, section: NetworkSection) -> dict[str, str]:
    vlans = (one.vlan for node in topology.instance_hosts for one in node.attachments if one.network == name)
    return {"vlan": str(next(vlans, section.vlan) or "")}


def _ovn(topology: Topology, _name: str, section: NetworkSection) -> dict[str, str]:
    uplink = uplink_of(topology, section)
    return {
        "network": uplink,
        **_addresses(section, out=uplink != ISOLATED),
        "bridge.mtu": str(mtu(topology)),
        "dns.zone.forward": section.zone or topology.incus.domain or "",
    }


def _bridge(_topology: Topology, _name: str, section: NetworkSection) -> dict[str, str]:
    return _addresses(section, out=True) | bridge_ranges(section)


def _addresses(section: NetworkSection, *, out: bool) -> dict[str, str]:
    return {
        "ipv4.address": str(section.address or ""),
        "ipv4.nat": str(out and section.nat).lower(),
        "ipv6.address": str(section.address6 or ""),
        "ipv6.nat": str(out and section.translated6).lower() if section.address6 else "",
        "security.acls": ",".join(section.acls),
        "dns.zone.forward": section.zone or "",
    }


def _physical(topology: Topology, name: str, section: NetworkSection) -> dict[str, str]:
    return {"vlan": str(section.vlan or ""), **physical_settings(section), **ingress(topology, name)}


def _acls(acls: Mapping[str, AclSection]) -> Iterable[Declared]:
    """Yield the ACLs in dependency order, because a rule can only refer to an ACL that already exists."""
    left = dict(acls)
    while left:
        ready = [name for name, one in left.items() if not (_rule_subjects(one) & left.keys()) - {name}]
        for name in ready or list(left):
            yield acl(name, left.pop(name))


def _rule_subjects(acl: AclSection) -> frozenset[str]:
    subjects = (subject for rule in (*acl.ingress, *acl.egress) for subject in (rule.source, rule.destination))
    return frozenset(word for subject in subjects for word in split_list(subject))


def acl(name: str, section: AclSection) -> Declared:
    """Return the Incus definition of an ACL with all its rules."""
    fields = {"config": {}, "ingress": _rules(section.ingress), "egress": _rules(section.egress)}
    return Declared(word="network ACL", collection=ACLS, name=name, fields=fields)


def _rules(rules: Iterable[RuleSection]) -> list[dict[str, str]]:
    return [rule.model_dump(exclude_none=True) for rule in rules]


def _entry(text: str) -> dict[str, str]:
    kind, _, value = text.partition(" ")
    return {"type": kind, "value": value}


def record(zone: str, name: str, entries: Iterable[str]) -> Declared:
    """Return the Incus definition of a DNS record.

    Updates always replace the whole record, because in Incus 6.0 a PATCH copies the zone's settings into the record.
    If the agent has written a record of this name for an instance, its mark is removed, so that it leaves it alone.
    """
    fields = {"config": {PUBLISHED: ""}, "entries": [_entry(one) for one in entries]}
    collection = f"/1.0/network-zones/{zone}/records"
    return Declared(word=f"DNS record of {zone}", collection=collection, name=name, fields=fields, whole=True)


def _on_network(network: str, word: str, listen: str, fields: Mapping[str, Any]) -> Declared:
    collection = f"/1.0/networks/{network}/{word.replace(' ', '-')}s"
    return Declared(
        word=f"{word} of {network}", collection=collection, name=listen, fields=fields, key="listen_address"
    )


def forward(network: str, listen: str, section: ForwardSection) -> Declared:
    """Return the Incus definition of a network forward.

    A network forward passes the traffic that arrives at the external address `listen` on to instances.
    """
    return _on_network(network, "forward", listen, _forward_fields(section.target, section.ports))


def balancer(network: str, listen: str, section: BalancerSection) -> Declared:
    """Return the Incus definition of a load balancer, which spreads connections over several instances."""
    return _on_network(network, "load balancer", listen, _balancer_fields(section.ports, section.config))


def _forward_fields(target: object, ports: Iterable[PortTarget]) -> dict[str, Any]:
    return {
        "config": {"target_address": str(target)} if target else {},
        "ports": [
            {
                "protocol": port.protocol,
                "listen_port": port.ports,
                "target_address": str(port.addresses[0]),
                "target_port": port.to_ports,
            }
            for port in ports
        ],
    }


def _balancer_fields(ports: Iterable[PortTarget], config: Mapping[str, str]) -> dict[str, Any]:
    """Return a load balancer's API fields. Each backend is named after its address and any target ports."""
    backends = {_backend(port, at): (str(at), port.to_ports) for port in ports for at in port.addresses}
    return {
        "config": dict(config),
        "backends": [
            {"name": name, "target_address": address, "target_port": port} for name, (address, port) in backends.items()
        ],
        "ports": [
            {
                "protocol": port.protocol,
                "listen_port": port.ports,
                "target_backend": [_backend(port, at) for at in port.addresses],
            }
            for port in ports
        ],
    }


def canonical(entry: Any) -> Any:
    """Return a copy of a load balancer in which each backend is named after its target address and ports.

    Two load balancers that differ only in their backend names then compare as equal.
    """
    names = {
        one["name"]: _backend_name(one["target_address"], one.get("target_port", "")) for one in entry["backends"] or ()
    }
    return {
        **entry,
        "backends": [{**one, "name": names[one["name"]]} for one in entry["backends"] or ()],
        "ports": [
            {**one, "target_backend": [names[name] for name in one["target_backend"]]} for one in entry["ports"] or ()
        ],
    }


def _backend(port: PortTarget, address: object) -> str:
    return _backend_name(str(address), port.to_ports)


def _backend_name(address: str, ports: str) -> str:
    return "-".join(word for word in (address.replace(":", "."), ports.replace(",", ".")) if word)


def _peer(network: str, other: str) -> Declared:
    return Declared(
        word=f"peering of {network} with",
        collection=f"/1.0/networks/{network}/peers",
        name=other,
        fields={"config": {}},
        fixed={"target_network": other, "type": "local"},
        whole=True,
    )
