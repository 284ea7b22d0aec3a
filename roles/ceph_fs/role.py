"""Create CephFS file systems, which many hosts can mount at once. The `ceph_pool` role creates their pools."""

from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import FS_DUMP, OSD_DUMP, Command, survey, tell
from meshctl.services.systemd.removal import present_anywhere, stop
from meshctl.services.systemd.units import units
from meshctl.services.together import together
from meshctl.topology import Node
from meshctl.topology.cephpools import filesystem_pools
from meshctl.topology.duties import manager_hosts

from . import parse
from .servers import key_directory, run_server, service


class CephFsRole(Role):
    """The role that runs the metadata servers if the topology configures file systems."""

    name: ClassVar[str] = "ceph_fs"
    summary: ClassVar[str] = "CephFS, with active and standby metadata servers"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_pool", "ceph_osd"})
    poll: ClassVar[float] = 0.2

    def is_in_topology(self) -> bool:
        """Return whether the topology has a file system."""
        return bool(self.topology.ceph.filesystems)

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has a metadata server, which maintenance must stop and start."""
        return await present_anywhere(cluster, *map(key_directory, self.topology.nodes))

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start or stop the metadata server. On the first host, also create the file systems."""
        if not self.topology.ceph.filesystems:
            return
        first = node == self.topology.nodes[0]
        converge = run_server if node in manager_hosts(self.topology) else self._stop_server
        await together(converge(node, host), *([self._create_filesystems(host)] if first else []))

    async def _stop_server(self, node: Node, host: Host) -> None:
        """Stop a metadata server that the host should no longer have, once all configured servers run."""
        unit = (await units(host, service(node), files=False))[service(node)]
        if not (unit.runs or unit.enabled):
            return

        async def missing() -> str:
            (dump,) = await survey(host, FS_DUMP)
            running = dump.read(parse.servers).hosts
            return ", ".join(one.name for one in manager_hosts(self.topology) if one.name not in running)

        await host.until("the other metadata servers", missing, timeout=self.gate_timeout())
        await stop(host, unit.name, reason="other hosts run the metadata servers")

    async def _create_filesystems(self, host: Host) -> None:
        """Create the missing file systems. Raise RefusedError if an existing file system uses different pools."""
        dump, osds = await survey(host, FS_DUMP, OSD_DUMP)
        existing, pools = dump.read(parse.servers).filesystems, osds.read(parse.pool_ids)
        settings: list[Command] = []
        for name, configured in self.topology.ceph.filesystems.items():
            metadata, data = filesystem_pools(self.topology, name)
            seen = existing.get(name)
            if seen is None:  # `tell` cannot send this command: ceph-ask reserves the parameter name `data`
                argv = ["ceph", "--connect-timeout", host.patience(10), "fs", "new", name, metadata.name, data.name]
                await host.run(argv, reason=f"there is no file system '{name}'")
            elif not {pools.get(metadata.name), pools.get(data.name)} <= seen.pools:
                on = ", ".join(sorted(pool for pool, number in pools.items() if number in seen.pools))
                raise RefusedError(
                    host.name,
                    f"the file system '{name}' uses different pools than configured: {on}",
                    advice="Set these pools in the topology: `metadata: {pool: …}, data: {pool: …}`.",
                )
            if configured.snapshots != (seen.snapshots if seen else True):
                settings.append(_snapshots(name, allowed=configured.snapshots))
        if settings:
            await tell(host, settings, reason="the snapshot setting differs from the topology")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each file system has an active metadata server, and that the other servers are on standby."""
        wanted, leader = self.topology.ceph.filesystems, cluster.leader
        if not wanted:
            return []
        (dump,) = await survey(leader, FS_DUMP)
        seen = dump.read(parse.servers)
        problems = []
        for name, configured in wanted.items():
            current = seen.filesystems.get(name)
            if current is None or not current.active:
                what = (
                    f"no metadata server is active for the file system '{name}'"
                    if current
                    else f"there is no file system '{name}'"
                )
                advice = (
                    "Run ceph health detail for the cause, and check the servers' journals: journalctl -u 'ceph-mds@*'"
                )
                problems.append(Problem(leader.name, what, "an active server", "none", "ceph fs status", advice))
            elif current.snapshots != configured.snapshots:
                words = {True: "allowed", False: "not allowed"}
                what, advice = (
                    f"the snapshot setting of '{name}' differs from the topology",
                    bootstrap_first("Run bootstrap to apply the topology."),
                )
                expected, found = words[configured.snapshots], words[current.snapshots]
                problems.append(Problem(leader.name, what, expected, found, f"ceph fs get {name}", advice))
        problems += [
            Problem(
                node.name,
                "the metadata server is neither active nor on standby",
                "active or standby",
                "neither",
                "ceph fs status",
                f"journalctl -u {service(node)}",
                unit=service(node),
            )
            for node in manager_hosts(self.topology)
            if node.name not in seen.hosts
        ]
        return problems


def _snapshots(name: str, *, allowed: bool) -> Command:
    return {"prefix": "fs set", "fs_name": name, "var": "allow_new_snaps", "val": str(allowed).lower()}
