"""A topology with a tenant."""

from dataclasses import replace

from meshctl.roles.incus_projects.role import IncusProjectsRole
from meshctl.topology import Topology
from meshctl.topology.incus_section import Incus
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles import golden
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


async def apply(mesh: Topology, host: Tenancy) -> list[str]:
    """What it changes, after which the gate is content and a second run changes nothing."""
    host.ran.clear()
    notes: list[str] = []
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes}, note=notes.append)
    role = IncusProjectsRole(mesh)
    await role.apply(mesh.nodes[0], host, cluster)
    changed = list(host.ran)
    assert await role.verify(cluster) == []
    await role.apply(mesh.nodes[0], host, cluster)
    assert host.ran == changed
    return changed + notes[: len(notes) // 2]
