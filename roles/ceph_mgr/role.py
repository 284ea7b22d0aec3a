"""Start the first Ceph manager.

The `ceph_standby` role starts the other managers later, so that their startup does not slow down the bootstrap.
"""

from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.services.ceph import HEALTH, MGR_STAT, keep_running, survey
from meshctl.topology import Node
from meshctl.topology.duties import manager_hosts

from . import parse


class CephMgrRole(Role):
    """The role that starts the first Ceph manager."""

    name: ClassVar[str] = "ceph_mgr"
    summary: ClassVar[str] = "an active Ceph manager with all its modules"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mon"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    poll: ClassVar[float] = 0.1

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the manager on the first host that runs one."""
        first = manager_hosts(self.topology)[0]
        await keep_running(cluster.host(first), f"ceph-mgr@{first.name}.service", "ceph-mgr.target", "ceph.target")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that a manager is active on some host, and that none of its modules has failed."""
        leader = cluster.leader
        stat, health = await survey(leader, MGR_STAT, HEALTH)
        mgr = stat.read(parse.mgr_stat)
        if not mgr.available:
            seen = f"{mgr.active} is loading its modules" if mgr.active else "none"
            advice = f"journalctl -u ceph-mgr@{mgr.active or manager_hosts(self.topology)[0].name}"
            return [Problem(leader.name, "no manager is active", "an active manager", seen, "ceph mgr stat", advice)]
        advice = "Run ceph health detail to list the modules, and check the manager's journal for the cause."
        return [
            Problem(mgr.active, summary, "no failed module", check, "ceph health detail", advice)
            for check, summary in health.read(parse.module_faults).items()
        ]
