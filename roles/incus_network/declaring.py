"""Create, update and verify the networks, ACLs and DNS zones in the topology's `incus` section."""

import asyncio
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from meshctl.agent.instances.inventory import TRUE
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.host.base import Host, Result
from meshctl.services.incus import Resource, resources
from meshctl.services.incus.creation import undeclared
from meshctl.services.incus.resources import Declared, Seen
from meshctl.topology import Topology
from meshctl.topology.networks import HEALTH_CHECK

from . import acl_egress, acl_reload, checks, definitions, nb, objects
from .creation import ensure_network


async def converge(host: Host, cluster: Cluster, networks: Mapping[str, Resource], deleted: Sequence[str]) -> None:
    """Create or update DNS zones and ACLs, then networks, then DNS records, forwards, load balancers and peerings."""
    topology = cluster.topology
    named, inner = definitions.zones_and_acls(topology), definitions.child_entries(topology)
    seen = await _read_resources(host, named, inner, networks)
    for line in acl_egress.notes(named, seen):
        cluster.note(line)
    named = acl_reload.with_pending_members(host, topology, named, seen)
    await resources.converge(host, named, seen)
    await acl_reload.reload_on_members(cluster, named, seen)
    for network in definitions.networks(topology):
        await ensure_network(host, topology, network, networks.get(network.name))
    with cluster.harmless_part():  # The smoke test uses none of these entries.
        await resources.converge(host, [_before_the_instances(one, seen) for one in inner], seen)
    left = (path for path in resources.undeclared([*named, *inner], seen) if path not in deleted)
    for line in _leftover_notes(topology, networks.values(), left):
        cluster.note(line)


def _without_health_check(entry: Declared) -> Declared:
    """Leave out the switch of a load balancer's health check, which the role `incus_instances` turns on."""
    config = dict(entry.fields["config"])
    if config.pop(HEALTH_CHECK, "").lower() not in TRUE:
        return entry
    return replace(entry, fields={**entry.fields, "config": config})


def _before_the_instances(entry: Declared, seen: Seen) -> Declared:
    """Turn a load balancer's health check off while it is edited. With it, Incus needs the port of every backend."""
    plain = _without_health_check(entry)
    if plain is entry or (entry.path in seen and not resources.differing(plain, seen[entry.path])):
        return plain
    return replace(plain, fields={**plain.fields, "config": {**plain.fields["config"], HEALTH_CHECK: "false"}})


async def _read_resources(
    host: Host, named: Sequence[Declared], inner: Sequence[Declared], networks: Iterable[str]
) -> Seen:
    """Read the DNS zones and ACLs, and the DNS records, forwards, load balancers and peerings that already exist."""
    there = {f"/1.0/networks/{name}" for name in networks}
    first, of_networks = await asyncio.gather(
        resources.read_resources(host, named),
        resources.read_resources(host, [one for one in inner if one.within in there]),
    )
    second = {**of_networks, **await resources.read_resources(host, [one for one in inner if one.within in first])}
    return {**first, **{path: definitions.canonical(one) if "backends" in one else one for path, one in second.items()}}


def _leftover_notes(topology: Topology, networks: Iterable[Resource], paths: Iterable[str]) -> Iterable[str]:
    for name in undeclared(networks, topology.incus.networks):
        yield (
            f"the network {name!r} was removed from the topology but still exists in Incus; "
            f"to delete the network, run `incus network delete {name}`"
        )
    for path in paths:
        yield (
            f"{path} was removed from the topology but still exists in Incus; "
            f"to delete the object, run `incus query -X DELETE {shlex.quote(path)}`"
        )


async def problems(host: Host, topology: Topology, networks: Mapping[str, Resource], routers: Result) -> list[Problem]:
    """Check that Incus has the configured networks, ACLs and zones, and that OVN has the matching objects."""
    named, inner, wanted = (
        definitions.zones_and_acls(topology),
        definitions.child_entries(topology),
        definitions.networks(topology),
    )
    if not (named or wanted):
        return []
    seen, listing = await asyncio.gather(
        _read_resources(host, named, inner, networks), host.query(nb.objects_command(host, topology), ok=None)
    )
    return [
        *resources.problems(host.name, [*named, *(_without_health_check(one) for one in inner)], seen),
        *acl_reload.problems(topology, named, seen),
        *(problem for one in wanted for problem in checks.network(host.name, one, networks.get(one.name))),
        *objects.problems(topology, host.name, networks, routers, listing),
    ]
