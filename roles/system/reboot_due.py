"""Request a reboot after a change of `timeouts.slow`, because Ceph's daemons read its timers only at startup."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import slow_hosts
from meshctl.services.systemd import reboot_request
from meshctl.topology import Topology

_KEY = "timeouts.slow"


def _ceph_timers(topology: Topology) -> tuple[float, float]:
    timers = slow_hosts.timers(topology)
    return timers.ceph_heartbeat, timers.ceph_lease


async def request(host: Host, cluster: Cluster) -> None:
    """Mark the host as needing a reboot if Ceph's timers have changed, and notify the operator."""
    topology = cluster.topology
    if any(_ceph_timers(old) != _ceph_timers(topology) for old in cluster.earlier):
        cluster.note(f"Ceph's daemons apply {_KEY} only after a restart; run {reboot_request.command(topology)}")
        await reboot_request.request(host, [_KEY])
