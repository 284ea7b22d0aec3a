"""Remove the forwards, load balancers, peerings, records and settings that were deleted from the topology."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import creation, deleted_settings
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.resources import Declared
from meshctl.topology import Node, Topology

from . import bgp, definitions, dns, wanted


async def delete_entries(host: Host, cluster: Cluster) -> list[str]:
    """Delete the forwards, load balancers, peerings and DNS records that were removed from the topology.

    Only objects that meshctl created are deleted, and their API paths are returned. On the remaining objects, settings
    that were removed from the topology are unset. This runs before new objects are created, because a new object may
    need the address of a deleted one.
    """
    earlier, entries = (
        [one for old in cluster.earlier for one in definitions.child_entries(old)],
        definitions.child_entries(cluster.topology),
    )
    staying, deleted = {one.path for one in entries}, []
    gone = {one.path: one for one in earlier if one.path not in staying}
    for path, one in gone.items():
        entry = await deleted_settings.find(host, path)
        if entry and incusapi.MARK in (entry.get("config") or {}):
            reason = f"the topology no longer has the {one.word} {one.name}"
            await incusapi.change(host, "DELETE", path, None, reason=reason)
            deleted.append(path)
        elif entry:
            what = f"the {one.word} {one.name} is kept, because meshctl did not create it"
            cluster.note(f"{what}; to delete it, run `incus query -X DELETE {path}`")
    await deleted_settings.unset(host, earlier, entries)
    return deleted


async def unset_settings(host: Host, cluster: Cluster) -> None:
    """Unset each network, DNS zone or cluster member setting that was deleted from the topology."""
    topology = cluster.topology
    networks = [await _with_name_servers(host, cluster, one) for one in wanted.all_networks(topology)]
    earlier = (one for old in cluster.earlier for one in _resources(old, wanted.all_networks(old)))
    await deleted_settings.unset(host, earlier, _resources(topology, networks))
    for node in topology.nodes:
        before = (_of_member(old, one) for old in cluster.earlier for one in old.nodes if one.name == node.name)
        await deleted_settings.unset_on_server(host, before, _of_member(topology, node), node.name)


def _resources(topology: Topology, networks: list[Wanted]) -> list[Declared]:
    """Return the networks, DNS zones and ACLs in the order in which their settings can be unset.

    OVN networks come before uplinks, because an uplink's route cannot be removed while an OVN network uses it.
    """
    networks = sorted(networks, key=lambda one: one.kind != "ovn")
    return [*map(deleted_settings.as_declared, networks), *definitions.zones_and_acls(topology)]


def _of_member(topology: Topology, node: Node) -> dict[str, str]:
    return bgp.member(topology, node) | wanted.name_servers(topology).get(node.name, {})


async def _with_name_servers(host: Host, cluster: Cluster, one: Wanted) -> Wanted:
    """Configure an uplink with the hosts' name servers if its `dns` key was deleted from the topology."""
    before = [old.config for old in wanted.earlier_versions(cluster, one)]
    seen = await creation.network(host, one.name) if before else None
    if seen and dns.KEY in deleted_settings.keys(before, one.config, seen.config):
        named = await dns.with_name_servers(host, cluster.topology, one, None)
        await creation.correct(host, named, seen)
        return named
    return one
