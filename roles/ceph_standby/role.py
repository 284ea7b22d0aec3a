"""Start the standby Ceph managers once Ceph is healthy.

Each manager needs 1.5 s of CPU time to load its modules, so starting the standby managers earlier would slow down the
bootstrap.
"""

import errno
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Host
from meshctl.services.ceph import MGR_DUMP, ask, keep_running, survey, tell
from meshctl.services.systemd.removal import stop
from meshctl.services.systemd.units import units
from meshctl.topology import Node
from meshctl.topology.duties import manager_hosts

from . import parse


class CephStandbyRole(Role):
    """The role that runs the standby Ceph managers."""

    name: ClassVar[str] = "ceph_standby"
    summary: ClassVar[str] = "standby Ceph managers, ready to take over"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_health"})
    poll: ClassVar[float] = 0.8

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the host's Ceph manager if it is not running, or stop it if the host should not have one.

        The manager's key is first registered with the monitors if they lack it. This is the case for any host that
        joined after the cluster was created.

        On the first host of the topology, the `ceph_mgr` role has normally started the manager already. If the first
        host joined after the cluster was created, its manager is started here too.
        """
        service = f"ceph-mgr@{node.name}.service"
        if node not in manager_hosts(self.topology):
            await self._stop_manager(host, service)
            return
        if not (await units(host, service, files=False))[service].active:
            await _register_key(node, host)
        await keep_running(host, service, "ceph-mgr.target", "ceph.target")

    async def _stop_manager(self, host: Host, service: str) -> None:
        """Stop a manager once all configured managers run, and fail over without waiting for Ceph's timeout."""
        unit = (await units(host, service, files=False))[service]
        if not (unit.runs or unit.enabled):
            return

        async def missing() -> str:
            (dump,) = await survey(host, MGR_DUMP)
            return ", ".join(sorted({node.name for node in manager_hosts(self.topology)} - dump.read(parse.managers)))

        await host.until("the other managers", missing, timeout=self.gate_timeout())
        reason = "other hosts run Ceph's managers"
        await stop(host, service, reason=reason)
        await tell(host, [{"prefix": "mgr fail", "who": host.name}], reason=reason)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every configured manager is active or on standby."""
        (dump,) = await survey(cluster.leader, MGR_DUMP)
        running = dump.read(parse.managers)
        return [
            Problem(
                node.name,
                "the manager is neither active nor on standby",
                "active or standby",
                "neither",
                "ceph mgr dump",
                f"systemctl status ceph-mgr@{node.name}; journalctl -u ceph-mgr@{node.name}",
                unit=f"ceph-mgr@{node.name}.service",
            )
            for node in manager_hosts(self.topology)
            if node.name not in running
        ]


async def _register_key(node: Node, host: Host) -> None:
    """Register the manager's key with the monitors if it is missing, without ever printing the key.

    The keys of the original hosts are registered when the cluster is created.
    """
    entity = f"mgr.{node.name}"
    (known,) = await ask(host, {"prefix": "auth get", "entity": entity, "keep": ["entity"]}, ok=(0, -errno.ENOENT))
    if known.status == 0:
        return
    keyring = f"/var/lib/ceph/mgr/ceph-{node.name}/keyring"
    argv = ["ceph", "--connect-timeout", host.patience(10), "auth", "import", "-i", keyring]
    await host.run(argv, reason=f"the monitors don't have the key of {entity}")
