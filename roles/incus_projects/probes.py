"""Prove with read-only requests that Incus asks the authorization scriptlet, and that its clients still get in."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any

from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Topology

from . import wanted
from .access import OIDC, STRANGER, TLS

Json = Any
_PROGRAM = Path(__file__).with_name("forwarded_requests.py").read_bytes()
_DEFAULT_PROJECT = f"{wanted.PROJECTS}/{wanted.DEFAULT}"


@dataclass(frozen=True, slots=True)
class Probe:
    """A client's request, and the answer that Incus must give."""

    protocol: str
    client: str
    path: str
    status: HTTPStatus
    fault: str
    """What any other answer means."""


def list_probes(certificates: Iterable[Json]) -> list[Probe]:
    """Return the probes for each class of clients, because Incus 7 chooses the authorization method by that class.

    Incus' own methods would allow each of the requests that must be refused.
    """
    trusted = sorted(certificates, key=lambda one: one["fingerprint"])
    clients = [one for one in trusted if one["type"] == "client"]
    fault = "an OpenID Connect user who is not listed is not refused"
    probes = [Probe(OIDC, STRANGER, _DEFAULT_PROJECT, HTTPStatus.FORBIDDEN, fault)]
    if administrator := next((one for one in clients if not one["restricted"]), None):
        fault = f"the administrator {administrator['name']} is locked out"
        probes.append(Probe(TLS, administrator["fingerprint"], _DEFAULT_PROJECT, HTTPStatus.OK, fault))
    if tenant := next((one for one in clients if one["restricted"]), None):
        probes += _tenant_probes(tenant, [one for one in trusted if one is not tenant])
    return probes


def _tenant_probes(tenant: Json, others: list[Json]) -> list[Probe]:
    name, own = tenant["name"], tenant["fingerprint"]
    probes = [Probe(TLS, own, f"{wanted.CERTIFICATES}/{own}", HTTPStatus.OK, f"the tenant {name} is locked out")]
    if others:
        path, fault = f"{wanted.CERTIFICATES}/{others[0]['fingerprint']}", f"the tenant {name} can see other clients"
        probes.append(Probe(TLS, own, path, HTTPStatus.FORBIDDEN, fault))
    return probes


def command(host: Host, topology: Topology, probes: Iterable[Probe]) -> list[str]:
    """Return the command that sends the probes. It reads its program from standard input."""
    requests = json.dumps([[one.protocol, one.client, one.path] for one in probes])
    listener = [str(topology.node(host.name).loopback), str(topology.incus.port)]
    timeout = topology.timeouts.stretched(incusapi.READ)
    return ["python3", "-IS", "-", *listener, str(timeout), requests]


async def failures(host: Host, topology: Topology, certificates: Iterable[Json]) -> list[tuple[Probe, int]]:
    """Send the probes, and return those with a wrong answer, each with the HTTP status that it got."""
    probes = list_probes(certificates)
    argv = command(host, topology, probes)
    result = await host.query(argv, stdin=_PROGRAM)
    found = parse_output(host.name, argv, statuses, result.stdout)
    return [(probe, status) for probe, status in zip(probes, found, strict=True) if status != probe.status]


@parser
def statuses(output: str) -> list[int]:
    """Parse the output of `forwarded_requests.py`."""
    return [int(status) for status in json.loads(output)]
