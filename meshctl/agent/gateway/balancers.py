"""Read and change the backends of the load balancers that Incus has created in OVN.

While a backend is withdrawn, the complete list stands in the load balancer's external IDs. Incus replaces the whole row
when the owner edits a load balancer, so that list is never out of date.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from meshctl.agent.observer.networks import elements, tables
from meshctl.agent.system import ANSWER, System

from .databases import NBCTL, SBCTL

MOST_PORTS = 32
"""The number of ports above which a load balancer is left alone. Each port of a range needs its own edit and probe."""

_ALL_BACKENDS = "meshctl-backends-"
_BALANCER = re.compile(r"(incus-net\d+)-lb-.*-(tcp|udp)")
_GUEST_PORT = re.compile(r"(incus-net\d+)-instance-([0-9a-f-]{36})-.*")
_BALANCERS = ("--format=json", "--columns=_uuid,name,vips,external_ids", "list", "Load_Balancer")
_PORTS = (
    *("--format=json", "--columns=logical_port,mac,chassis", "list", "Port_Binding", "--"),
    *("--columns=_uuid,name", "list", "Chassis"),
)


@dataclass(frozen=True)
class Service:
    """One listening port of a load balancer. `listen` and the backends have the form ADDRESS:PORT."""

    row: str
    network: str
    protocol: str
    listen: str
    backends: tuple[str, ...]
    active: tuple[str, ...]
    """The backends that get new connections."""


@dataclass(frozen=True)
class Port:
    """A running guest's port in an OVN network. `host` is "" until a host has claimed the port."""

    name: str
    guest: str
    """The `volatile.uuid` of the instance."""
    mac: str
    host: str


def split_endpoint(endpoint: str) -> tuple[str, str]:
    """Return the address and the port of "192.0.2.1:80" or "[2001:db8::1]:80"."""
    address, _, port = endpoint.rpartition(":")
    return address.strip("[]"), port


def read_services(system: System) -> list[Service]:
    """Return the services that have several backends. Raises OSError if ovn-nbctl fails."""
    (rows,) = tables(system.run(*NBCTL, *_BALANCERS, seconds=ANSWER))
    return [service for row in rows for service in _services(row) if len(service.backends) > 1]


def _services(row: Sequence[Any]) -> Iterator[Service]:
    (_, uuid), name, (_, vips), (_, ids) = row
    if len(vips) <= MOST_PORTS and (match := _BALANCER.fullmatch(name)):
        for listen, active in vips:
            backends = dict(ids).get(_ALL_BACKENDS + listen, active)
            yield Service(uuid, match[1], match[2], listen, tuple(backends.split(",")), tuple(active.split(",")))


def read_ports(system: System) -> dict[tuple[str, str], Port]:
    """Return the guests' ports by network and address. Raises OSError if ovn-sbctl fails."""
    bindings, chassis = tables(system.run(*SBCTL, *_PORTS, seconds=ANSWER))
    hosts = {uuid: name for (_, uuid), name in chassis}
    ports: dict[tuple[str, str], Port] = {}
    for name, lines, claimed in bindings:
        if match := _GUEST_PORT.fullmatch(name):
            host = next((hosts.get(uuid, "") for _, uuid in elements(claimed)), "")
            for mac, *addresses in map(str.split, elements(lines)):
                ports |= {(match[1], address): Port(name, match[2], mac, host) for address in addresses}
    return ports


def set_active(system: System, service: Service, active: Sequence[str]) -> None:
    """Send new connections only to these backends. Raises OSError if ovn-nbctl fails."""
    row, key = ("Load_Balancer", service.row), json.dumps(_ALL_BACKENDS + service.listen)
    words = ["--", "--if-exists", "set", *row, f"vips:{json.dumps(service.listen)}={json.dumps(','.join(active))}"]
    if tuple(active) == service.backends:
        words += ["--", "--if-exists", "remove", *row, "external_ids", key]
    else:
        words.append(f"external_ids:{key}={json.dumps(','.join(service.backends))}")
    system.run(*NBCTL, *words, seconds=ANSWER)
