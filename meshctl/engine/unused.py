"""Find the roles that a run can omit, because the topology does not use them and they have nothing to remove."""

import asyncio
from collections.abc import Iterable, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.engine.discovery import roles_of
from meshctl.errors import MeshctlError
from meshctl.topology import Topology


async def unused_roles(roles: Sequence[Role], cluster: Cluster) -> frozenset[str]:
    """Return the names of the roles that the topology does not use, and that have no other work on the hosts."""
    absent = [role for role in roles if not role.is_in_topology()]
    busy = await asyncio.gather(*(_may_have_work(role, cluster) for role in absent))
    return frozenset(role.name for role, has_work in zip(absent, busy, strict=True) if not has_work)


def used_by(topologies: Iterable[Topology]) -> frozenset[str]:
    """Return the names of the roles that these topologies use. A role of an earlier topology must undo its settings."""
    return frozenset(role.name for topology in topologies for role in roles_of(topology) if role.is_in_topology())


async def _may_have_work(role: Role, cluster: Cluster) -> bool:
    try:
        return await role.has_other_work(cluster)
    except MeshctlError:  # The role runs, and its steps report the error.
        return True
