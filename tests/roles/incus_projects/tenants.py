"""A topology with a tenant."""

from dataclasses import replace
from functools import partial

from meshctl.roles.incus_projects.role import IncusProjectsRole
from meshctl.topology import Topology
from meshctl.topology.incus_section import Incus
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles import golden
from tests.roles.incus.running_cluster import converge_role
from tests.unit.topology.certificates import certificate

ALICE, RENEWED = certificate("alice"), certificate("alice")
SHOP = {"pools": {"local": "5GiB"}, "networks": ["overlay"], "limits": {"memory": "8GiB"}, "allow": ["snapshots"]}


def topology(project: dict | None = None, text: str = ALICE, **more) -> Topology:
    """The triangle with a project `shop` and its certificate."""
    incus = {
        "projects": {"shop": project or SHOP},
        "certificates": {"alice": {"certificate": text, "projects": ["shop"]}},
    }
    return replace(golden.topology("triangle"), incus=Incus.model_validate(incus | more))


async def edit(host: Tenancy, before: Topology, after: Topology) -> None:
    """Apply a topology that replaces an earlier one, and check that the gate passes."""
    cluster = cluster_of(after, {node.name: host for node in after.nodes}, earlier=(before,))
    await IncusProjectsRole(after).apply(after.nodes[0], host, cluster)
    assert await IncusProjectsRole(after).verify(cluster) == []


apply = partial(converge_role, IncusProjectsRole)
