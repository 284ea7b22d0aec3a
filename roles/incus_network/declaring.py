"""Create, update and verify the networks, ACLs and DNS zones in the topology's `incus` section."""

import asyncio
import shlex
from collections.abc import Iterable, Mapping, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.host.base import Host, Result
from meshctl.services.incus import Resource, resources
from meshctl.services.incus.creation import undeclared
from meshctl.services.incus.resources import Declared, Seen
from meshctl.topology import Topology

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
    await resources.converge(host, inner, seen)
    left = (path for path in resources.undeclared([*named, *inner], seen) if path not in deleted)
    for line in _leftover_notes(topology, networks.values(), left):
        cluster.note(line)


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
        *resources.problems(host.name, [*named, *inner], seen),
        *acl_reload.problems(topology, named, seen),
        *(problem for one in wanted for problem in checks.network(host.name, one, networks.get(one.name))),
        *objects.problems(topology, host.name, networks, routers, listing),
    ]
