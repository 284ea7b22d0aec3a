"""Measure TCP from test containers on the OVN network, and the CPU time that their hosts spend on it."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_interface
from itertools import pairwise

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parse_output

from . import parse, writers
from .facts import OverlayWay, Throughput
from .measure import Endpoint, Say, measure_tcp, measure_tcp_to_peer

_NIC = "eth0"
_CONFIGURE = f'ip link set {_NIC} up && ip address add "$1" dev {_NIC} && ip route add default dev {_NIC}'
_CPU_TIMES = "head -n 1 /proc/stat && getconf CLK_TCK"


async def measure_overlay(
    cluster: Cluster, say: Say, peer: IPv4Address | IPv6Address | None = None
) -> tuple[OverlayWay, ...]:
    """Send from a container on each host to one on the next host, and to the iperf3 server `peer` outside the cluster.

    Raises RefusedError if there is nothing to measure, or if the containers cannot reach an address like the peer's.
    """
    hosts = [cluster.host(node) for node in cluster.topology.instance_hosts]
    if not hosts[1:] and not peer:
        message = "only one host runs instances, so their network uses no cable"
        raise RefusedError(cluster.leader.name, message, advice="Run certify without --overlay, or add --peer.")
    router = await _router_for(cluster, peer) if peer else ""
    say("starting a test container on each host")
    async with writers.running_writers(cluster):
        ends = [await _paused_endpoint(host) for host in hosts]
        pairs = pairwise([*ends, ends[0]]) if ends[1:] else ()
        ways = [await _between_containers(cluster, sender, receiver, say) for sender, receiver in pairs]
        if peer:
            ways += [await _to_peer(cluster, sender, str(peer), router, say) for sender in ends]
        return tuple(ways)


async def _router_for(cluster: Cluster, peer: IPv4Address | IPv6Address) -> str:
    """Return the router of the test containers. They use IPv6 only if their network has no IPv4."""
    host, network = cluster.leader, cluster.topology.incus.network
    config = await incusapi.read(host, f"/1.0/networks/{network}", incusapi.config)
    key = "ipv4.address" if config.get("ipv4.address", "none") != "none" else "ipv6.address"
    router = ip_interface(config[key]).ip
    if router.version != peer.version:
        message = f"the test containers on the network {network} use IPv{router.version}, and cannot reach {peer}"
        raise RefusedError(host.name, message, advice=f"Give --peer the IPv{router.version} address of that machine.")
    return str(router)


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


async def _between_containers(cluster: Cluster, sender: Endpoint, receiver: Endpoint, say: Say) -> OverlayWay:
    send = partial(measure_tcp, sender, receiver)
    return await _measure(cluster, send, (sender.host, receiver.host), receiver.host.name, say)


async def _to_peer(cluster: Cluster, sender: Endpoint, peer: str, router: str, say: Say) -> OverlayWay:
    """Send through the network's router. Any host can be its gateway, so the CPU time of all of them counts."""
    route = ["ip", "route", "add", peer, "via", router, "dev", _NIC, "onlink"]
    await sender.host.run([*sender.prefix, *route], reason="certify measures the way from its test instances to --peer")
    others = [cluster.host(node) for node in cluster.topology.instance_hosts if node.name != sender.host.name]
    way = await _measure(cluster, partial(measure_tcp_to_peer, sender, peer), (sender.host, *others), peer, say)
    return replace(way, to_peer=True)


async def _measure(
    cluster: Cluster, send: Callable[..., Awaitable[Throughput]], hosts: Sequence[Host], target: str, say: Say
) -> OverlayWay:
    """Run a test from the first of the `hosts`, and count the CPU time of all of them."""
    limits, source = cluster.topology.certify, hosts[0].name
    say(f"{source} → {target}: sending at most {limits.rate} Mbit/s for {limits.seconds} s")
    before = [await _cpu_seconds(host) for host in hosts]
    throughput = await send(rate=limits.rate, seconds=limits.seconds)
    after = [await _cpu_seconds(host) for host in hosts]
    return OverlayWay(source, target, throughput, (sum(after) - sum(before)) / limits.seconds)


async def _cpu_seconds(host: Host) -> float:
    result = await host.query(["sh", "-c", _CPU_TIMES])
    return parse_output(host.name, result.argv, parse.cpu_seconds, result.stdout)
