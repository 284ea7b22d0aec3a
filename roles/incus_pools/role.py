"""Create the storage pools of `incus.storage` on every member.

The smoke test does not use these pools, so it runs in parallel with this role.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.disks.overwriting import overwritten_disks
from meshctl.services.incus import creation, deleted_settings, unavailable
from meshctl.services.incus.resources import Declared
from meshctl.services.incus.storagepools import endpoint_ca, judge, making, wanted
from meshctl.services.incus.storagepools.wanted import CA_FILE, ENDPOINT
from meshctl.topology import Node

from . import local

_S3_REQUEST = """import ssl, sys, urllib.request as u
context = ssl.create_default_context(cafile=sys.argv[2] or None)
try: u.build_opener(u.ProxyHandler({}), u.HTTPSHandler(context=context)).open(sys.argv[1], timeout=int(sys.argv[3]))
except OSError as error: sys.exit(str(error))"""


class IncusPoolsRole(Role):
    """The role that creates storage pools in addition to the default pools."""

    name: ClassVar[str] = "incus_pools"
    summary: ClassVar[str] = "Incus' additional storage pools, on every member"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_storage"})
    scope: ClassVar[Scope] = Scope.CLUSTER

    def is_in_topology(self) -> bool:
        """Return whether the topology has additional pools."""
        return bool(wanted.additional_pools(self.topology))

    async def list_creations(self, cluster: Cluster) -> list[str]:
        """Name the empty disks of the local pools."""
        purposes = {
            (node.name, path): f"the storage pool {name}"
            for node in self.topology.nodes
            for name, pool in self.topology.incus.storage.items()
            if (path := pool.disk(node.name))
        }
        return await overwritten_disks(cluster.hosts, purposes)

    def further_needs(self) -> frozenset[str]:
        """Require the gateways and their floating address if a bucket pool is configured."""
        kinds = {pool.kind for pool in self.topology.incus.storage.values()}
        endpoint = {"ceph_gateway", "floating"} if self.topology.floating else {"ceph_gateway"}
        return frozenset(endpoint if "cephobject" in kinds else ())

    async def foresee(self, cluster: Cluster) -> None:
        """Refuse, before the first change, any pool that a host cannot support."""
        await local.foresee(cluster, wanted.additional_pools(self.topology))

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create the pools and correct their settings. Pools are created in sequence, because Incus serializes this."""
        del node
        async with cluster.incus_lock:
            await self._converge(host, cluster)

    async def _converge(self, host: Host, cluster: Cluster) -> None:
        pools = await incusapi.read(host, incusapi.POOLS, incusapi.pools)
        for pool in await endpoint_ca.accepted_pools(host, self.topology):
            current = pools.get(pool.name)
            creation.refuse_other(host, pool, current)
            await making.converge(host, cluster, pool, current)
            if current and current.created_on(pool.per_member):
                await creation.correct(host, pool, current)
        earlier = (_optional(pool) for old in cluster.earlier for pool in wanted.additional_pools(old))
        await deleted_settings.unset(
            host, earlier, map(deleted_settings.as_declared, wanted.additional_pools(self.topology))
        )
        for name in creation.undeclared(pools.values(), self.topology.incus.storage):
            cluster.note(
                f"the topology no longer configures the storage pool {name}: it is left as it is, with its data"
            )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each pool is usable on all members and that its Ceph source and settings match the topology."""
        host, further = cluster.leader, wanted.additional_pools(self.topology)
        if not further:
            return []
        listed = incusapi.read(host, incusapi.POOLS, incusapi.pools)
        pools, accepted, unusable = await asyncio.gather(
            listed, endpoint_ca.accepted_pools(host, self.topology), unavailable.problems(host, further)
        )
        judged = [problem for pool in accepted for problem in judge.pool(host.name, pool, pools)]
        unreachable = await _bucket_problems(cluster, await endpoint_ca.pools_in_effect(host, self.topology))
        return [*judged, *unusable, *unreachable]


def _optional(pool: creation.Wanted) -> Declared:
    """Return the pool with only the settings that meshctl may unset.

    The settings for the Ceph user and for RBD image locking are left out, because they must always stay set.
    """
    return deleted_settings.as_declared(
        replace(pool, config={k: v for k, v in pool.config.items() if k not in pool.once})
    )


async def _bucket_problems(cluster: Cluster, pools: Sequence[creation.Wanted]) -> list[Problem]:
    """Return a problem for each host that cannot reach the S3 endpoint through which Incus creates buckets."""

    async def check(node: Node, host: Host) -> list[Problem]:
        found = []
        for pool in (pool for pool in pools if ENDPOINT in pool.config):
            url, ca = pool.config[ENDPOINT], pool.config.get(CA_FILE, "")
            result = await host.query(["python3", "-c", _S3_REQUEST, url, ca, host.patience(5)], ok=(0, 1))
            if not result.ok:
                what = f"Incus cannot create buckets in the pool {pool.name}"
                advice = f"Make the URL reachable from the hosts, or set `{ENDPOINT}` in the pool's `config`."
                found.append(Problem(node.name, what, f"an answer from {url}", result.stderr.strip(), "", advice))
        return found

    return [one for own in (await cluster.each(check)).values() for one in own]
