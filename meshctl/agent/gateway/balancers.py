"""Read and change the backends of the load balancers that Incus has created in OVN.

While a backend is withdrawn, the complete list stands in the load balancer's external IDs. Incus replaces the whole row
when the owner edits a load balancer, so that list is never out of date.

A router translates the replies only of those backends that its load balancers list. The withdrawn backends are
therefore listed under an address that no client uses, so that their open connections continue.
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
_UNUSED_IPV4, _UNUSED_IPV6 = "192.0.0.8", "[100::1]"
"""The dummy address of RFC 7600, and an address from the discard prefix of RFC 6666."""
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


def _unused_endpoint(listen: str) -> str:
    """Return the endpoint under which the withdrawn backends of a listening port are listed."""
    address, port = split_endpoint(listen)
    return f"{_UNUSED_IPV6 if ':' in address else _UNUSED_IPV4}:{port}"


def read_services(system: System) -> list[Service]:
    """Return the services that have several backends. Raises OSError if ovn-nbctl fails."""
    (rows,) = tables(system.run(*NBCTL, *_BALANCERS, seconds=ANSWER))
    return [service for row in rows for service in _services(row) if len(service.backends) > 1]


def _services(row: Sequence[Any]) -> Iterator[Service]:
    (_, uuid), name, (_, entries), (_, ids) = row
    vips = [(listen, active) for listen, active in entries if listen != _unused_endpoint(listen)]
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
    unused = json.dumps(_unused_endpoint(service.listen))
    if withdrawn := [backend for backend in service.backends if backend not in active]:
        words.append(f"vips:{unused}={json.dumps(','.join(withdrawn))}")
        words.append(f"external_ids:{key}={json.dumps(','.join(service.backends))}")
    else:
        words += ["--", "--if-exists", "remove", *row, "vips", unused]
        words += ["--", "--if-exists", "remove", *row, "external_ids", key]
    system.run(*NBCTL, *words, seconds=ANSWER)
