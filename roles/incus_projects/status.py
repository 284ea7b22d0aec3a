"""Report the tenants that can become root, take over a name, or use an uplink address that they were not granted."""

import asyncio
from collections.abc import Iterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, State, Status, answer_or_error
from meshctl.errors import HostError
from meshctl.topology import Topology
from meshctl.topology.domain import all_zones

from . import addresses, unpatched, zones
from .claims import Claim, claims
from .tenants import read_tenants

TAKEN = KnownIssue(
    "tenant-address",
    "A project uses an uplink address that the topology does not grant to that project.",
    advisory=True,
)


async def condition(cluster: Cluster) -> Condition | None:
    """Report the gaps in the isolation of tenants, or return None if there are none.

    The result is also None if Incus does not respond, because the `incus` role reports that failure.
    """
    topology, host = cluster.topology, cluster.leader
    if not (topology.incus.projects or all_zones(topology)):
        return None
    found = await answer_or_error(asyncio.gather(read_tenants(host), claims(host)))
    if isinstance(found, HostError):
        return None
    there, claimed = found
    faults = (*unpatched.findings(host.name, topology, there), *zones.findings(host.name, topology, there))
    taken = tuple(_findings(topology, claimed))
    if faults:
        return Condition(State.DEGRADED, "tenants are not isolated", findings=(*faults, *taken))
    return (
        Condition(State.HEALTHY, "tenants use addresses that they were not granted", findings=taken) if taken else None
    )


def _findings(topology: Topology, found: list[Claim]) -> Iterator[Finding]:
    for one in addresses.ungranted_claims(topology, found):
        fix = f"Add the address to `incus.projects.{one.project}.addresses`, or run `{one.release}` on a host."
        yield TAKEN.on(topology.nodes[0].name, f"{one.by} of {one.project} uses {one.subnet}", fix)


STATUS = Status(condition=condition, known_issues=(TAKEN, unpatched.EXPOSED, zones.FOREIGN_NAMES), with_gate=True)
