"""Create the default storage pool on Ceph, and put the default profile's root disk on it."""

import asyncio
from collections.abc import Mapping
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, creation, unavailable
from meshctl.services.incus.storagepools import judge, making, wanted
from meshctl.topology import Node

ROOT = "root"


class IncusStorageRole(Role):
    """The role that creates the storage pool that instances use by default."""

    name: ClassVar[str] = "incus_storage"
    summary: ClassVar[str] = "Incus' storage pool on Ceph, on every member"
    needs: ClassVar[frozenset[str]] = frozenset({"incus", "ceph_health"})
    scope: ClassVar[Scope] = Scope.CLUSTER

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create the pool, and add a root disk to the default profile."""
        del node
        remote = wanted.remote(self.topology)
        async with cluster.incus_lock:
            pools, devices = await _read_pools_and_devices(host)
            await making.converge(host, cluster, remote, pools.get(remote.name))
            await self._root_disk(host, cluster, devices)

    async def _root_disk(self, host: Host, cluster: Cluster, devices: dict[str, dict[str, str]]) -> None:
        device = {"type": "disk", "path": "/", "pool": self.topology.incus.remote_pool}
        other = [name for name, one in devices.items() if name != ROOT and one.get("path") == "/"]
        differs = other[0] if other else ""
        if not other and devices.get(ROOT) != device:
            differs = await creation.ensure_device(host, ROOT, device)
        if differs:
            cluster.note(f"the default profile of Incus keeps its existing root disk ({differs})")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the pool uses the configured Ceph pool and works on all members, and that a root disk is set."""
        host, remote = cluster.leader, wanted.remote(self.topology)
        (pools, devices), unusable = await asyncio.gather(
            _read_pools_and_devices(host), unavailable.problems(host, [remote])
        )
        return [*judge.pool(host.name, remote, pools), *unusable, *_root(host.name, devices)]


async def _read_pools_and_devices(host: Host) -> tuple[dict[str, Resource], dict[str, dict[str, str]]]:
    return await asyncio.gather(
        incusapi.read(host, incusapi.POOLS, incusapi.pools),
        incusapi.read(host, incusapi.DEFAULT_PROFILE, incusapi.devices),
    )


def _root(host: str, devices: Mapping[str, Mapping[str, str]]) -> list[Problem]:
    """Check that the default profile has a root disk. A manually added disk counts too."""
    if any(device.get("type") == "disk" and device.get("path") == "/" for device in devices.values()):
        return []
    what = "the default profile has no root disk"
    seen = ", ".join(devices) or "no device"
    return [
        Problem(
            host,
            what,
            "a disk with path=/",
            seen,
            "incus profile show default",
            bootstrap_first("Run bootstrap to add one."),
        )
    ]
