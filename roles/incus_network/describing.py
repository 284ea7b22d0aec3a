"""Convert Incus networks, ACLs, DNS records, forwards and load balancers to topology entries."""

from collections.abc import Iterable, Mapping
from typing import Any

from pydantic import ValidationError

from meshctl.services.incus import Resource, importable
from meshctl.topology import Topology
from meshctl.topology.networks import NetworkSection

from . import definitions
from .uplink_config import ISOLATED, uplink_of

Json = Any

OF_MEMBERS = {"bridge": "bridge.external_interfaces", "physical": "parent", "macvlan": "parent"}
"""For each network type, the member-specific setting that names the NIC."""

_PLAIN = {
    "ipv4.address": "address",
    "ipv6.address": "address6",
    "dns.zone.forward": "zone",
    "vlan": "vlan",
    "ipv4.gateway": "gateway",
    "ipv4.ovn.ranges": "range",
    "ipv6.gateway": "gateway6",
    "ipv6.ovn.ranges": "range6",
}
_LISTS = {"security.acls": "acls", "dns.nameservers": "dns"}
_ROUTED = {"ipv4.address", "ipv4.nat", "ipv6.address", "ipv6.nat", "security.acls", "dns.zone.forward"}
_OUTSIDE = {f"{version}.{key}" for version in ("ipv4", "ipv6") for key in ("gateway", "ovn.ranges")}
KINDS = {"macvlan": {"vlan"}, "bridge": _ROUTED, "ovn": _ROUTED, "physical": {"vlan", "dns.nameservers", *_OUTSIDE}}
"""The supported network types, each with the Incus settings that have a dedicated topology key."""


def network(topology: Topology, there: Resource, nics: Mapping[str, str]) -> dict[str, Json]:
    """Return the topology entry for a network, without its forwards, load balancers and peerings.

    `nics` has each member's NIC. Settings without a dedicated topology key go into `config`.
    """
    config = importable.user_settings(there.config)
    section: dict[str, Json] = {"type": there.kind} if there.kind != "ovn" else {}
    section |= importable.by_member(nics, "nic")
    for key in (key for key in (*_PLAIN, *_LISTS) if config.get(key) and key in KINDS[there.kind]):
        value = config[key].replace(" ", "").split(",") if key in _LISTS else importable.value_of(config[key])
        entry = {_PLAIN.get(key) or _LISTS[key]: value}
        section |= entry if _fits({"type": there.kind, **entry}) else {}
    uplink = config.get("network", "")
    if there.kind == "ovn" and uplink != uplink_of(topology, NetworkSection()):
        section["uplink"] = uplink or ISOLATED
    translated = "true" in {config.get("ipv4.nat"), config.get("ipv6.nat")}
    if there.kind in {"ovn", "bridge"} and uplink != ISOLATED and not translated:
        section["nat"] = False
    if not _fits(section):  # validation of the topology file reports the error
        return section
    generated = definitions.network(topology, there.name, NetworkSection.model_validate(section))
    more = importable.additional_settings(config, generated.config, generated.once)
    return section | ({"config": more} if more else {})


def _fits(section: Mapping[str, Json]) -> bool:
    try:
        NetworkSection.model_validate(section)
    except ValidationError:
        return False
    return True


def acl(entry: Json) -> dict[str, Json]:
    """Return the topology entry for an ACL, without empty or default values."""
    directions = {
        direction: [_rule(rule) for rule in entry.get(direction) or ()] for direction in ("ingress", "egress")
    }
    return {direction: rules for direction, rules in directions.items() if rules}


def _rule(rule: Mapping[str, str]) -> dict[str, Json]:
    fields = {key: value for key, value in rule.items() if value and (key, value) != ("state", "enabled")}
    return importable.settings(fields)


def record(entry: Json) -> list[str]:
    """Return the entries of a DNS record as "TYPE VALUE" strings."""
    return [f"{one['type']} {one['value']}" for one in entry.get("entries") or ()]


def forward(entry: Json) -> Json:
    """Return the topology entry for a network forward, in its shortest form."""
    target, ports = entry["config"].get("target_address"), [_ports(one) for one in entry.get("ports") or ()]
    return {"target": target, "ports": ports} if target and ports else target or ports


def _ports(port: Mapping[str, str]) -> str:
    return _port_rule(port["protocol"], port["listen_port"], [port["target_address"]], port.get("target_port", ""))


def balancer(entry: Json) -> Json:
    """Return the topology entry for a load balancer: its ports, and its settings if it has any."""
    backends = {one["name"]: one for one in entry.get("backends") or ()}
    ports = [
        _balancer_rule(port, [backends[name] for name in port["target_backend"]]) for port in entry.get("ports") or ()
    ]
    config = importable.user_settings(entry["config"])
    return {"ports": ports, "config": importable.settings(config)} if config else ports


def _balancer_rule(port: Mapping[str, str], backends: Iterable[Mapping[str, str]]) -> str:
    some = list(backends)
    others = next((one["target_port"] for one in some if one.get("target_port")), "")
    return _port_rule(port["protocol"], port["listen_port"], [one["target_address"] for one in some], others)


def _port_rule(protocol: str, ports: str, addresses: Iterable[str], others: str) -> str:
    return f"{protocol} {ports} -> {','.join(addresses)}" + (f" port {others}" if others else "")
