"""Measure TCP between test containers on the OVN network, and the CPU time that their hosts spend on it."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output

from . import parse, writers
from .facts import OverlayWay
from .measure import Endpoint, Say, measure_tcp

_NIC = "eth0"
_CONFIGURE = f'ip link set {_NIC} up && ip address add "$1" dev {_NIC} && ip route add default dev {_NIC}'
_CPU_TIMES = "head -n 1 /proc/stat && getconf CLK_TCK"


async def measure_overlay(cluster: Cluster, say: Say) -> tuple[OverlayWay, ...]:
    """Send from a container on each host to one on the next host. Raises RefusedError if there is no second host."""
    hosts = [cluster.host(node) for node in cluster.topology.instance_hosts]
    if not hosts[1:]:
        message = "only one host runs instances, so their network uses no cable"
        raise RefusedError(cluster.leader.name, message, advice="Run certify without --overlay.")
    say("starting a test container on each host")
    async with writers.running_writers(cluster):
        ends = [await _paused_endpoint(host) for host in hosts]
        pairs = zip(ends, [*ends[1:], ends[0]], strict=True)
        return tuple([await _measure(cluster, sender, receiver, say) for sender, receiver in pairs])


async def _paused_endpoint(host: Host) -> Endpoint:
    """Give a host's test container its address, and pause it so that its writes use no CPU time.

    The container has no iperf3, so the host's program runs in the container's network namespace.
    """
    name, reason = writers.container_name(host.name), "certify measures the network between its test instances"
    query = ["incus", "query", f"/1.0/instances/{name}?project={writers.PROJECT}&recursion=1"]
    pid, address = parse_output(host.name, query, parse.process_and_address, (await host.query(query)).stdout)
    prefix = ("nsenter", "--net", "--target", str(pid))
    await host.run([*prefix, "sh", "-c", _CONFIGURE, "sh", address], reason=reason)
    await host.run(["incus", "pause", "--project", writers.PROJECT, name], reason=reason)
    return Endpoint(host, address, _NIC, prefix)


async def _measure(cluster: Cluster, sender: Endpoint, receiver: Endpoint, say: Say) -> OverlayWay:
    limits, hosts = cluster.topology.certify, (sender.host, receiver.host)
    say(f"{sender.host.name} → {receiver.host.name}: sending at most {limits.rate} Mbit/s for {limits.seconds} s")
    before = [await _cpu_seconds(host) for host in hosts]
    throughput = await measure_tcp(sender, receiver, rate=limits.rate, seconds=limits.seconds)
    after = [await _cpu_seconds(host) for host in hosts]
    return OverlayWay(sender.host.name, receiver.host.name, throughput, (sum(after) - sum(before)) / limits.seconds)


async def _cpu_seconds(host: Host) -> float:
    result = await host.query(["sh", "-c", _CPU_TIMES])
    return parse_output(host.name, result.argv, parse.cpu_seconds, result.stdout)
