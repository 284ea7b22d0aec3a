"""Apply the ACLs of a network to the OVN ports of its running instances.

When a network's ACLs change, Incus goes through all instances to update their ports. Before 6.0.6, this loop ends early
when it reaches an instance whose project uses a different set of networks (`UsedByInstanceDevices` in
internal/server/network/network_utils.go). The remaining instances keep their old ACLs until they restart. This module
writes the missing updates directly to OVN.
"""

import asyncio
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from meshctl.agent import database
from meshctl.agent.instances.inventory import Instance
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import read_inventory, select
from meshctl.services.parsing import parse_output
from meshctl.topology import Topology

from . import nb

FIXED_IN = (6, 0, 6)

_PORT = re.compile(r"incus-net(\d+)-instance-([0-9a-f-]{36})-(.+)")
_GROUP = re.compile(r"incus_acl\d+")
_DEFAULT_RULES = {"ingress": ("outport", 100), "egress": ("inport", 111)}
"""The match field and priority of the default ingress and egress rules that Incus adds to a port (acl/acl_ovn.go)."""


@dataclass
class Network:
    """The data needed to apply a network's ACLs: its project, its ACL settings and each ACL's OVN port group."""

    project: str
    groups: Mapping[str, str]
    settings: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Stale:
    """An instance NIC whose OVN port lacks the configured ACLs, and the ovn-nbctl commands that fix the port."""

    instance: Instance
    device: str
    project: str
    """The project that the NIC's network belongs to."""
    commands: tuple[tuple[str, ...], ...]


async def read_stale_ports(host: Host, topology: Topology) -> list[Stale]:
    """Return the instance ports with outdated ACLs, or an empty list if there are no ACLs or OVN does not answer."""
    acls = await select(host, database.ACLS)
    if not acls or await incusapi.read(host, "/1.0", _version) >= FIXED_IN:
        return []
    rows, found, result = await asyncio.gather(
        select(host, database.NETWORK_ACLS), read_inventory(host), host.query(nb.acl_command(host, topology), ok=None)
    )
    if not result.ok:
        return []
    ports = parse_output(host.name, result.argv, nb.ports, result.stdout)
    return list(stale_ports(_networks(rows, acls), found.instances, ports))


def _version(server: Any) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", server["environment"]["server_version"])))


def _networks(rows: Sequence[Any], acls: Sequence[Any]) -> dict[int, Network]:
    networks: dict[int, Network] = {}
    for number, project_id, project, key, value in rows:
        groups = {name: f"incus_acl{acl}" for owner, name, acl in acls if owner == project_id}
        networks.setdefault(number, Network(project, groups)).settings[key] = value
    return networks


def stale_ports(
    networks: Mapping[int, Network], instances: Sequence[Instance], ports: Sequence[nb.Port]
) -> Iterator[Stale]:
    """Yield each instance NIC whose OVN port does not match the ACLs configured for the NIC and its network."""
    by_uuid = {one.config.get("volatile.uuid"): one for one in instances}
    for port in ports:
        named = _PORT.fullmatch(port.name)
        if named and (one := by_uuid.get(named[2])) and named[3] in one.devices and int(named[1]) in networks:
            network = networks[int(named[1])]
            if commands := tuple(_corrections(port, network, one.devices[named[3]].settings, f"incus_net{named[1]}")):
                yield Stale(one, named[3], network.project, commands)


def _corrections(
    port: nb.Port, network: Network, nic: Mapping[str, str], switch_group: str
) -> Iterator[tuple[str, ...]]:
    listed = f"{network.settings.get('security.acls', '')},{nic.get('security.acls', '')}"
    wanted = {network.groups[name] for name in map(str.strip, listed.split(",")) if name in network.groups}
    present = set(filter(_GROUP.fullmatch, port.groups))
    yield from (("add", "Port_Group", group, "ports", port.uuid) for group in sorted(wanted - present))
    yield from (("remove", "Port_Group", group, "ports", port.uuid) for group in sorted(present - wanted))
    if not wanted:
        yield from (("remove", "Port_Group", switch_group, "acls", rule) for rule in port.default_rules)
    elif not port.default_rules:
        for direction in _DEFAULT_RULES:
            yield _default_rule(port, direction, {**network.settings, **nic}, switch_group)
            yield "add", "Port_Group", switch_group, "acls", f"@{direction}"


def _default_rule(port: nb.Port, direction: str, settings: Mapping[str, str], switch_group: str) -> tuple[str, ...]:
    side, priority = _DEFAULT_RULES[direction]
    action = settings.get(f"security.acls.default.{direction}.action") or "reject"
    logged = settings.get(f"security.acls.default.{direction}.logged", "").lower() in {"true", "1", "yes", "on"}
    return (
        *(f"--id=@{direction}", "create", "ACL", "direction=to-lport", f"priority={priority}"),
        *(f"action={action}", f"log={str(logged).lower()}", "match=" + json.dumps(f'{side} == "{port.name}"')),
        f"external_ids:incus_port_group={switch_group}",
        f"external_ids:incus_switch_port={json.dumps(port.name)}",
    )


async def converge(host: Host, topology: Topology) -> None:
    """Update every OVN port that has outdated ACLs, including ports in tenant projects, in one transaction per port."""
    for one in await read_stale_ports(host, topology):
        words = [word for command in one.commands for word in ("--", *command)]
        reason = f"Incus has not applied the network's ACLs to {one.device} of {one.instance}"
        await host.run(["ovn-nbctl", *nb.client(topology), f"--timeout={host.patience(30)}", *words], reason=reason)


async def problems(host: Host, topology: Topology) -> list[Problem]:
    """Return a problem for each port with outdated ACLs on a network of the project `default`.

    Networks of other projects are ignored, so that a tenant cannot cause the cluster's health check to fail.
    """
    return [
        Problem(
            one.instance.member,
            f"the network's ACLs are not applied to {one.device} of {one.instance}",
            "the port groups of the configured ACLs",
            "the port groups from when the instance started",
            "ovn-nbctl --no-leader-only list Port_Group",
            bootstrap_first(
                f"Run `meshctl bootstrap {topology.source}` to apply the ACLs without restarting the instance."
            ),
        )
        for one in await read_stale_ports(host, topology)
        if one.project == "default"
    ]
