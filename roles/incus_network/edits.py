"""Refuse topology edits that Incus cannot apply to a network that is in use."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.services.incus import Resource, creation, subnets
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.deleted_settings import as_declared

from . import uplinks, wanted
from .uplink_config import ISOLATED

_ANOTHER = (
    "Undo the edit in the topology. Add a new network to incus.networks instead, "
    "and switch everything that uses the old network to the new network."
)


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each network edit that Incus cannot apply.

    A network that was just added to the topology is checked too, because Incus may still have it from an older run.
    """
    host, earlier = cluster.leader, [wanted.all_networks(old) for old in cluster.earlier]
    for one in wanted.all_networks(cluster.topology):
        if all(one in networks for networks in earlier) or not (seen := await creation.network(host, one.name)):
            continue
        before = wanted.earlier_versions(cluster, one)
        if what := _why_unchangeable(one, before, seen):
            yield RefusedError(host.name, what, advice=_ANOTHER)
        found = subnets.refusals(host, map(as_declared, before), as_declared(one))
        async for refusal in _other_nic(cluster, one, seen) if one.kind == "physical" else found:
            yield refusal


def _why_unchangeable(one: Wanted, before: list[Wanted], seen: Resource) -> str:
    """Return why Incus cannot change the network's uplink or VLAN as configured, or "" if the change is possible.

    Incus 6.0.4 rejects `network=none` for a network that has an uplink. If the VLAN of an uplink changes, Incus leaves
    OVN connected to the old VLAN.
    """
    if one.config.get("network") == ISOLATED != seen.config.get("network", ISOLATED):
        return f"the network {one.name} has the uplink {seen.config['network']}, which Incus cannot remove"
    configured = any("vlan" in version.config for version in (one, *before))
    if configured and seen.used_by and seen.config.get("vlan") != one.config.get("vlan"):
        vlan = seen.config.get("vlan", "none")
        return f"the VLAN of {one.name} is {vlan}, and cannot change while the network is in use"
    return ""


async def _other_nic(cluster: Cluster, one: Wanted, seen: Resource) -> AsyncIterator[RefusedError]:
    """Yield an error for each member on which the network's NIC cannot be changed.

    One such case is a NIC that must move from Open vSwitch to a Linux bridge. A NIC cannot belong to both, and
    bootstrap creates the bridge before this role could remove the NIC from Open vSwitch.
    """
    async for member, _, present, value in uplinks.changed_nics(cluster.leader, cluster, one):
        planned, host = cluster.topology.node(member).uplinked, cluster.hosts[member]
        bridged = planned is not None and (planned.tagged, planned.bridge) == (present, value)
        if any(path.startswith("/1.0/instances/") for path in seen.used_by):
            what = (
                f"the network {one.name!r} must keep its parent interface {present}, "
                "because instances are attached directly to this network"
            )
            yield RefusedError(member, what, advice=_ANOTHER)
        elif bridged and (await host.query(["ovs-vsctl", "port-to-br", present], ok=(0, 1))).ok:
            yield RefusedError(
                member,
                f"{present}, the parent interface of the network {one.name!r}, is an Open vSwitch port "
                f"and therefore cannot be added to the bridge {value}",
                advice=f"Undo the edit in the topology, or run `ovs-vsctl del-port {present}` on {member} and then run "
                "bootstrap. After you delete the port, instances cannot reach the uplink until bootstrap has finished.",
            )


EDITS = Edits(refusals=refusals)
