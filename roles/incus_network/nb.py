"""Read the objects that Incus has written to OVN's northbound database, over TLS from any database server."""

import json
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.agent.instances.tunnels import is_witness_entry
from meshctl.agent.observer import networks
from meshctl.host.base import Host
from meshctl.services.parsing import parser
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Topology, endpoint

_PORTS = ("--columns=name,networks", "list", "Logical_Router_Port")
_GROUPS = ("--columns=name,ha_chassis", "list", "HA_Chassis_Group")
_CHASSIS = ("--columns=_uuid,chassis_name,priority,external_ids", "list", "HA_Chassis")

_BALANCERS = ("--columns=name", "list", "Load_Balancer")
_NAT_RULES = ("--columns=external_ip", "find", "NAT", "type=dnat")
_PORT_GROUPS = ("--columns=name", "list", "Port_Group")


def connection(topology: Topology, without: str = "") -> str:
    """Return the connection string for all northbound database servers, except the node named in `without`."""
    addresses = [node.loopback for node in topology.voters if node.name != without]
    return ",".join(f"ssl:{endpoint(address, topology.ovn.northbound_port)}" for address in addresses)


def routers_command(host: Host, topology: Topology, without: str = "") -> list[str]:
    """Return the command that lists the router ports and gateway groups."""
    return [*_listing(host, topology, without), *_PORTS, "--", *_GROUPS, "--", *_CHASSIS]


def objects_command(host: Host, topology: Topology) -> list[str]:
    """Return the command that lists the OVN objects that implement Incus forwards, load balancers and ACLs."""
    return [*_listing(host, topology), *_BALANCERS, "--", *_NAT_RULES, "--", *_PORT_GROUPS]


def attachments_command(host: Host, topology: Topology) -> list[str]:
    """Return the command that lists the routers with their forwards, as the observer does."""
    return [*_listing(host, topology), *networks.LIST]


def acl_command(host: Host, topology: Topology) -> list[str]:
    """Return the command that lists the switch ports, the port groups and the ACL rules."""
    ports = ("--columns=_uuid,name", "list", "Logical_Switch_Port")
    groups, rules = ("--columns=name,ports", "list", "Port_Group"), ("--columns=_uuid,external_ids", "list", "ACL")
    return [*_listing(host, topology), *ports, "--", *groups, "--", *rules]


def _listing(host: Host, topology: Topology, without: str = "") -> list[str]:
    """Return the start of an ovn-nbctl command that prints JSON. Any server may answer, not only the Raft leader."""
    options = (f"--timeout={host.reply_timeout(5)}", "--no-leader-only", "--format=json", "--data=json")
    return ["ovn-nbctl", *client(topology, without), *options]


def client(topology: Topology, without: str = "") -> tuple[str, ...]:
    """Return the ovn-nbctl options for connecting to the northbound databases over TLS."""
    return (f"--db={connection(topology, without)}", "-p", KEY, "-c", CERTIFICATE, "-C", CA)


@dataclass(frozen=True, slots=True)
class Routers:
    """The addresses of each logical router port and the chassis of each gateway group, both keyed by name."""

    ports: Mapping[str, frozenset[str]]
    gateways: Mapping[str, frozenset[str]]

    def router(self, address: str) -> str | None:
        """Return the name of the router (`incus-net2-lr`) that has this internal address (`10.158.0.1/24`).

        Reinstalling Incus leaves old routers behind. The router with the most gateway chassis is the active one.
        """
        inside = "-lrp-int"
        ports = (name for name, networks in self.ports.items() if name.endswith(inside) and address in networks)
        routers = (name.removesuffix(inside) for name in ports)
        return max(routers, key=lambda name: len(self.chassis(name)), default=None)

    def rivals(self, router: str) -> frozenset[str]:
        """Return the other routers that have the same uplink address as `router` and so compete for its traffic."""
        outside = "-lrp-ext"
        own = self.ports.get(router + outside, frozenset())
        sharing = (name for name, networks in self.ports.items() if name.endswith(outside) and networks & own)
        return frozenset(name.removesuffix(outside) for name in sharing) - {router}

    def chassis(self, router: str) -> frozenset[str]:
        """Return the hosts that can be the router's gateway.

        For the router `incus-net2-lr`, these hosts are the members of the chassis group `incus-net2`.
        """
        return self.gateways.get(router.removesuffix("-lr"), frozenset())


@parser
def routers(output: str) -> Routers:
    """Parse the output of `routers_command`, which has one JSON table per line. Raise ValueError if it is invalid."""
    ports, groups, chassis = (_rows(json.loads(line)) for line in output.splitlines() if line.strip())
    names = {_uuid(row["_uuid"]): str(row["chassis_name"]) for row in chassis if not _is_witness(row)}
    return Routers(
        {str(row["name"]): frozenset(map(str, _elements(row["networks"]))) for row in ports},
        {
            str(row["name"]): frozenset(
                names[_uuid(entry)] for entry in _elements(row["ha_chassis"]) if _uuid(entry) in names
            )
            for row in groups
        },
    )


def _is_witness(row: Mapping[str, Any]) -> bool:
    return "external_ids" in row and is_witness_entry(row["priority"], dict(row["external_ids"][1]))


@parser
def names(output: str) -> frozenset[str]:
    """Return all object names in the output of `objects_command`. A NAT rule's name is its address."""
    rows = (row for line in output.splitlines() if line.strip() for row in _rows(json.loads(line)))
    return frozenset(str(row.get("external_ip") or row["name"]) for row in rows)


@dataclass(frozen=True, slots=True)
class Port:
    """A logical switch port, its port groups, and the ids of the ACL rules that apply only to this port."""

    name: str
    uuid: str
    groups: tuple[str, ...] = ()
    default_rules: tuple[str, ...] = ()


@parser
def ports(output: str) -> list[Port]:
    """Parse the output of `acl_command`."""
    listed, groups, rules = (_rows(json.loads(line)) for line in output.splitlines() if line.strip())
    member_of, owned = defaultdict(list), defaultdict(list)
    for group in groups:
        for member in _elements(group["ports"]):
            member_of[_uuid(member)].append(str(group["name"]))
    for rule in rules:
        owned[dict(rule["external_ids"][1]).get("incus_switch_port")].append(_uuid(rule["_uuid"]))
    named = ((str(row["name"]), _uuid(row["_uuid"])) for row in listed)
    return [Port(name, uuid, tuple(member_of[uuid]), tuple(owned[name])) for name, uuid in named]


def _rows(table: Any) -> list[dict[str, Any]]:
    return [dict(zip(table["headings"], row, strict=True)) for row in table["data"]]


def _elements(value: Any) -> list[Any]:
    """Return the elements of an OVSDB set, which is `["set", […]]` or a single bare element (RFC 7047, 5.1)."""
    return list(value[1]) if isinstance(value, list) and value[:1] == ["set"] else [value]


def _uuid(value: Any) -> str:
    """Return the UUID from an OVSDB value of the form `["uuid", "…"]`."""
    return str(value[1])
