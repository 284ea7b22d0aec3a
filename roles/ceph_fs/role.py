"""CephFS: file systems that many hosts mount at the same time, on pools that ceph_pool has made."""

from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import FS_DUMP, OSD_DUMP, Command, survey, tell
from meshctl.services.together import together
from meshctl.topology import Node
from meshctl.topology.cephpools import filesystem_pools

from . import parse
from .servers import run_server, service


class CephFsRole(Role):
    """A metadata server on every host, where the topology names file systems."""

    name: ClassVar[str] = "ceph_fs"
    summary: ClassVar[str] = "CephFS, with a metadata server on every host"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_pool", "ceph_osd"})
    poll: ClassVar[float] = 0.2

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the metadata server; the first host makes the file systems as well."""
        if not self.topology.ceph.filesystems:
            return
        first = node == self.topology.nodes[0]
        await together(run_server(node, host), *([self._make(host)] if first else []))

    async def _make(self, host: Host) -> None:
        """Raises RefusedError for a file system that is on other pools."""
        dump, osds = await survey(host, FS_DUMP, OSD_DUMP)
        there, pools = dump.read(parse.servers).filesystems, osds.read(parse.pool_ids)
        settings: list[Command] = []
        for name, stated in self.topology.ceph.filesystems.items():
            metadata, data = filesystem_pools(self.topology, name)
            seen = there.get(name)
            if seen is None:  # not by `tell`: the command has a parameter `data`, which is a word of ceph-ask
                argv = ["ceph", "--connect-timeout", host.patience(10), "fs", "new", name, metadata.name, data.name]
                await host.run(argv, reason=f"there is no file system {name}")
            elif not {pools.get(metadata.name), pools.get(data.name)} <= seen.pools:
                on = ", ".join(sorted(pool for pool, number in pools.items() if number in seen.pools))
                raise RefusedError(
                    host.name,
                    f"the file system {name} is on other pools: {on}",
                    advice="Name them in the topology: `metadata: {pool: …}, data: {pool: …}`.",
                )
            if stated.snapshots != (seen.snapshots if seen else True):
                settings.append(_snapshots(name, allowed=stated.snapshots))
        if settings:
            await tell(host, settings, reason="snapshots are to be allowed, or not")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """A metadata server works for each file system, and one of every other host stands by."""
        wanted, leader = self.topology.ceph.filesystems, cluster.leader
        if not wanted:
            return []
        (dump,) = await survey(leader, FS_DUMP)
        seen = dump.read(parse.servers)
        problems = []
        for name, stated in wanted.items():
            there = seen.filesystems.get(name)
            if there is None or not there.active:
                what = f"no metadata server works for the file system {name}" if there else f"there is no {name}"
                advice = "ceph health detail says why; the servers' journals say more: journalctl -u 'ceph-mds@*'"
                problems.append(Problem(leader.name, what, "an active one", "none", "ceph fs status", advice))
            elif there.snapshots != stated.snapshots:
                words = {True: "allowed", False: "not allowed"}
                what, advice = f"snapshots of {name} differ", "Run bootstrap: it sets what the topology states."
                expected, found = words[stated.snapshots], words[there.snapshots]
                problems.append(Problem(leader.name, what, expected, found, f"ceph fs get {name}", advice))
        problems += [
            Problem(
                node.name,
                "the metadata server does not stand by",
                "active or standby",
                "neither",
                "ceph fs status",
                f"journalctl -u {service(node)}",
            )
            for node in self.topology.nodes
            if node.name not in seen.there
        ]
        return problems


def _snapshots(name: str, *, allowed: bool) -> Command:
    return {"prefix": "fs set", "fs_name": name, "var": "allow_new_snaps", "val": str(allowed).lower()}
