"""Remove the node names and clock settings from a host. Installed packages are kept."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host, text
from meshctl.services.apt import ceph_source, mirrors
from meshctl.services.apt.software import AHEAD
from meshctl.services.systemd.removal import copy_of, erase, fates, give_back, present, stop, withdraw
from meshctl.topology import Node

from . import auto_reboot, cloud_init, hosts, journal, priorities, unit_locale
from .clock import CHRONY, ORPHAN, TIMER, UNIT
from .role import SYSCTL_ROUTER

HOSTNAME = "/etc/hostname"


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """Describe the names and settings that removal would revert on the host."""
    del node, cluster
    names = await host.read(hosts.PATH) or ""
    configured = hosts.BEGIN in names or await present(host, CHRONY)
    former = await host.read(copy_of(HOSTNAME))
    return [
        *(["the nodes' names in /etc/hosts, and the clock and kernel settings"] if configured else []),
        *([f"the hostname, which reverts to {former.strip()}"] if former else []),
        *([f"the logs in {journal.DIRECTORY}"] if await journal.is_removable(host) else []),
    ]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the nodes from /etc/hosts and from chrony, and restore the original hostname and apt sources.

    Kernel settings stay in effect until the next boot, because their previous values are unknown.
    """
    del node
    reason = "the cluster is being destroyed"
    names = await host.read(hosts.PATH) or ""
    if hosts.BEGIN in names:
        original = await host.read(copy_of(hosts.PATH)) or ""
        nodes = {one.name for one in cluster.topology.nodes}
        await host.put({hosts.PATH: text(hosts.restore_entries(names, original, nodes))})
    unrendered = (*cloud_init.FILES, SYSCTL_ROUTER, AHEAD, ORPHAN)
    await erase(host, copy_of(hosts.PATH), *unrendered, reason=reason)
    await give_back(host, [priorities.MEMORY], reason=reason, certain=[priorities.MEMORY])
    await mirrors.restore(host)
    await ceph_source.remove(host, reason=reason)
    await journal.remove_directory(host, reason=reason)
    await auto_reboot.remove(host, reason=reason)
    await stop(host, TIMER, reason=reason)
    await unit_locale.remove_drop_in(host, reason=reason)
    await withdraw(host, CHRONY, UNIT, reason=reason)
    if (await fates(host, [HOSTNAME])).back:
        await give_back(host, [HOSTNAME], reason=reason)
        await host.run(["hostname", "-F", HOSTNAME], reason="the original hostname is being restored")


REMOVAL = Removal(holdings=holdings, remove=remove, kept=frozenset({HOSTNAME}))
