"""Find the roles that a run can omit, because the topology does not use them and they have nothing to remove."""

import asyncio
from collections.abc import Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.errors import MeshctlError


async def unused_roles(roles: Sequence[Role], cluster: Cluster) -> frozenset[str]:
    """Return the names of the roles that neither this topology nor an earlier one uses, and that have no other work."""
    absent = [
        role
        for role in roles
        if not role.is_in_topology() and not any(type(role)(old).is_in_topology() for old in cluster.earlier)
    ]
    busy = await asyncio.gather(*(_may_have_work(role, cluster) for role in absent))
    return frozenset(role.name for role, has_work in zip(absent, busy, strict=True) if not has_work)


async def _may_have_work(role: Role, cluster: Cluster) -> bool:
    try:
        return await role.has_other_work(cluster)
    except MeshctlError:  # The role runs, and its steps report the error.
        return True
