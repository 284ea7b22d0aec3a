"""Apply the role ceph_osd to fake hosts, with the disks that a test chooses."""

from dataclasses import replace

from meshctl.roles.ceph_osd.role import CephOsdRole
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.applying import apply_role

MESH = golden.topology("triangle")


def with_disks(name, *disks):
    """Return the triangle in which the named node has these disks."""
    return replace(MESH, nodes=tuple(replace(node, disks=disks) if node.name == name else node for node in MESH.nodes))


async def bootstrap(hosts, mesh=MESH, **more):
    return await apply_role(CephOsdRole, cluster_of(mesh, hosts, **more))
