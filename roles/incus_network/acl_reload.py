"""Apply the changed rules of an ACL to the bridged NICs of all members.

Incus 6.0 and 7.0 reload only the NICs on the member that receives the change (`Update` in acl/driver_common.go). The
instances on the other members would keep the old rules until they restart. The request that changes the rules therefore
also records these members in the ACL. Each of them then gets a request of its own, which removes it from that record.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import resources
from meshctl.services.incus.resources import Declared, Seen
from meshctl.topology import Topology
from meshctl.topology.acls import BRIDGED, split_list

from .definitions import ACLS

PENDING = "user.meshctl.reload"
"""The key of an ACL that lists the members which have yet to load its rules."""


def with_pending_members(host: Host, topology: Topology, declared: Sequence[Declared], seen: Seen) -> list[Declared]:
    """Return the resources, with the other members recorded in each existing ACL that this host is about to change."""
    others = ",".join(node.name for node in topology.instance_hosts if node.name != host.name)
    has_bridge = any(network.type in BRIDGED for network in topology.incus.networks.values())
    recorded = []
    for one in declared:
        changes = one.collection == ACLS and one.path in seen and resources.differing(one, seen[one.path])
        if changes and has_bridge and others:
            recorded.append(replace(one, fields={**one.fields, "config": {PENDING: others}}))
        else:
            recorded.append(one)
    return recorded


def _pending_members(acl: Declared, seen: Seen) -> list[str]:
    existing = seen.get(acl.path, {}).get("config") or {}
    return split_list(acl.fields["config"].get(PENDING) or existing.get(PENDING))


async def reload_on_members(cluster: Cluster, declared: Iterable[Declared], seen: Seen) -> None:
    """Send each ACL to the members that have yet to load it, including those that an interrupted run has left."""
    for acl in (one for one in declared if one.collection == ACLS):
        members = _pending_members(acl, seen)
        for index, member in enumerate(members):
            host = cluster.hosts.get(member, cluster.leader)  # A removed member must leave the record too.
            existing = seen[acl.path]
            config = {key: value for key, value in (existing["config"] or {}).items() if key != PENDING}
            if later := members[index + 1 :]:
                config[PENDING] = ",".join(later)
            body = {**acl.fields, "description": existing.get("description", ""), "config": config}
            reason = f"the instances on {member} still have the old rules of the network ACL '{acl.name}'"
            await incusapi.change(host, "PUT", acl.path, body, reason=reason)


def problems(topology: Topology, declared: Iterable[Declared], seen: Seen) -> Iterator[Problem]:
    """Yield a problem for each member that has yet to load the rules of an ACL."""
    for acl in (one for one in declared if one.collection == ACLS):
        for member in _pending_members(acl, seen):
            yield Problem(
                member,
                f"instances on a bridge may still have the old rules of the network ACL {acl.name}",
                "the current rules",
                "a change that was interrupted",
                f"incus network acl get {acl.name} {PENDING}",
                bootstrap_first(
                    f"Run `meshctl bootstrap {topology.source}` to apply the rules without restarting an instance."
                ),
            )
