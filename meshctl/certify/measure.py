"""Measure the MTU, error counters, latency and throughput of every link.

Throughput is measured last, on one cable and in one direction at a time.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandTimeout, WaitError
from meshctl.host.base import Host, Result
from meshctl.host.wait import until
from meshctl.services.parsing import parse_output
from meshctl.topology import End, Port

from . import parse
from .facts import Clock, LinkFacts, Nic, Plugged, Throughput, Way
from .probes import ping_replies

PINGS = 300
"""The number of pings per direction, sent 10 ms apart, from which latency and loss are computed."""

IPERF_PORT = 5209
"""The port for throughput tests. It avoids iperf3's default of 5201, which the operator may be using."""
_DEFAULT_PORT = 5201
"""The port of a server that the owner has started with `iperf3 --server`."""

LISTEN, CONNECT = 15, 10
"""The timeouts in seconds for iperf3 to listen and to connect. They are long enough for heavily loaded hosts."""
_SPARE = CONNECT + 15
"""The seconds by which iperf3's client may outlast its test."""

CLOCK_SAMPLES = 12
NO_SUCH_COMMAND = 127

_NIC = (
    'ip -s -j link show dev "$1" && cd "/sys/class/net/$1" && for f in speed duplex; do echo "$(cat $f 2>/dev/null)"; '
    'done && printf %s "$(cat carrier_changes)"'
)
_LISTENS = 'ss -Hltn "sport = :$1" | grep -q .'

Say = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One end of a throughput test. `prefix` is the command that enters its network namespace, if it has one."""

    host: Host
    address: str
    nic: str
    prefix: tuple[str, ...] = ()


class Links:
    """The link tests of one cluster. Progress is reported through `say`."""

    def __init__(self, cluster: Cluster, say: Say) -> None:
        self._cluster = cluster
        self._wishes = cluster.topology.certify
        self._say = say

    async def measure(self) -> tuple[LinkFacts, ...]:
        """Measure all links. Raises an error if a host lacks a basic tool such as `ip` or `ping`."""
        cables = self._cluster.topology.cables
        before = await self._nics()
        self._say(f"pinging over {len(cables)} links, in both directions")
        pinged = await asyncio.gather(*(self._ping(end, far) for c in cables for end, far in ((c.a, c.b), (c.b, c.a))))
        middle = await self._nics()
        ways = [(pinged[2 * i], pinged[2 * i + 1]) for i in range(len(cables))]
        loaded = [(await self._load(one), await self._load(two)) for one, two in ways]
        after = await self._nics()
        return tuple(
            LinkFacts(
                i,
                (_plugged(cable.a, before, middle, after), _plugged(cable.b, before, middle, after)),
                loaded[i],
            )
            for i, cable in enumerate(cables)
        )

    async def _nics(self) -> dict[End, Nic]:
        ends = [end for cable in self._cluster.topology.cables for end in (cable.a, cable.b)]
        return dict(zip(ends, await asyncio.gather(*map(self._nic, ends)), strict=True))

    async def _nic(self, end: End) -> Nic:
        host = self._cluster.hosts[end.node]
        result = await host.query(["sh", "-c", _NIC, "sh", end.nic])
        return parse_output(host.name, result.argv, parse.nic, result.stdout)

    async def _ping(self, end: End, far: End) -> Way:
        host, port = self._cluster.hosts[end.node], self._port(end, far)
        to = port.reach
        # Do not use -w. It makes -c count replies instead of requests, which hides packet loss.
        few = ["ping", "-n", "-q", "-M", "do", "-c", "5", "-i", "0.2", "-W", "1"]
        full, small, many = await asyncio.gather(
            host.query([*few, "-s", str(port.payload), *to], ok=None),
            host.query([*few, *to], ok=None),
            host.query(["ping", "-n", "-D", "-i", "0.01", "-c", str(PINGS), "-W", "1", *to], ok=None),
        )
        rtts = tuple(reply.rtt for reply in ping_replies(many.stdout))
        return Way(end, far, full.ok, small.ok, PINGS, rtts, Throughput(None, missing="the peer does not answer"))

    async def _load(self, way: Way) -> Way:
        if not (way.small or way.rtts):
            return way
        self._say(
            f"{way.source} → {way.target}: sending at most {self._wishes.rate} Mbit/s for {self._wishes.seconds} s"
        )
        found = await iperf(
            self._cluster.hosts[way.source.node],
            self._cluster.hosts[way.target.node],
            self._port(way.source, way.target),
            rate=self._wishes.rate,
            seconds=self._wishes.seconds,
            loopbacks=(self._loopback(way.source), self._loopback(way.target)),
        )
        return Way(way.source, way.target, way.full, way.small, way.asked, way.rtts, found)

    def _loopback(self, end: End) -> str:
        return str(self._cluster.topology.node(end.node).loopback)

    def _port(self, end: End, far: End) -> Port:
        ports = self._cluster.topology.node(end.node).ports
        return next(port for port in ports if port.nic == end.nic and port.peer == far.node)


def _plugged(end: End, before: Mapping[End, Nic], pinged: Mapping[End, Nic], after: Mapping[End, Nic]) -> Plugged:
    return Plugged(end, before[end], pinged[end], after[end])


async def iperf(
    sender: Host, receiver: Host, port: Port, *, rate: int, seconds: int, loopbacks: tuple[str, str] = ("", "")
) -> Throughput:
    """Measure the TCP throughput of one cable, from the sender's NIC to the receiver's NIC.

    If the cable has no IP addresses, the test uses the two addresses in `loopbacks`, of which the first is the
    sender's.
    """
    here = Endpoint(sender, str(port.ip or loopbacks[0]), port.nic)
    there = Endpoint(receiver, str(port.peer_ip or loopbacks[1]), port.peer_nic)
    return await measure_tcp(here, there, rate=rate, seconds=seconds)


async def measure_tcp(sender: Endpoint, receiver: Endpoint, *, rate: int, seconds: int) -> Throughput:
    """Run iperf3. If its server does not start or the test times out, the result has the reason instead of a rate."""
    missing = await _without_iperf(sender.host, receiver.host)
    if missing:
        return Throughput(None, missing=f"iperf3 is not installed on {' and '.join(missing)}")
    served = LISTEN + seconds + _SPARE
    listen = ["iperf3", "-s", "-1", "-B", f"{receiver.address}%{receiver.nic}", "-p", str(IPERF_PORT)]
    serve = [*receiver.prefix, "timeout", str(served), *listen]
    server = asyncio.create_task(receiver.host.query(serve, timeout=served + 5, ok=None))
    found = Throughput(None)
    try:
        await until(f"iperf3 on {receiver.host.name}", lambda: _listening(receiver, server), timeout=LISTEN, every=0.1)
        found = await _send(sender, receiver.address, IPERF_PORT, rate=rate, seconds=seconds)
    except (CommandTimeout, WaitError) as error:
        found = Throughput(None, missing=error.message)
    finally:
        if found.mbit is None and not server.done():  # without a client, the server would run until its timeout
            await receiver.host.query(["pkill", "-x", "-f", " ".join(listen)], ok=None)
        await server
    return found


async def measure_tcp_to_peer(sender: Endpoint, address: str, *, rate: int, seconds: int) -> Throughput:
    """Send to a server that the owner has started with `iperf3 --server`."""
    if await _without_iperf(sender.host):
        return Throughput(None, missing=f"iperf3 is not installed on {sender.host.name}")
    try:
        return await _send(sender, address, _DEFAULT_PORT, rate=rate, seconds=seconds)
    except CommandTimeout as error:
        return Throughput(None, missing=error.message)


async def _send(sender: Endpoint, address: str, port: int, *, rate: int, seconds: int) -> Throughput:
    send = [*sender.prefix, "iperf3", "-c", address, "-B", f"{sender.address}%{sender.nic}", "-p", str(port)]
    send += ["-t", str(seconds), "-b", f"{rate}M", "-J", "--connect-timeout", f"{1000 * CONNECT}"]
    send += ["-l", f"{min(rate, 128)}K"]  # the receiver counts whole blocks: of its 128 KiB a slow link may bring none
    result = await sender.host.query(send, timeout=seconds + _SPARE, ok=None)
    return parse_output(sender.host.name, result.argv, parse.throughput, result.stdout)


async def _without_iperf(*hosts: Host) -> list[str]:
    found = await asyncio.gather(*(host.query(["sh", "-c", "command -v iperf3"], ok=None) for host in hosts))
    return [host.name for host, result in zip(hosts, found, strict=True) if not result.ok]


async def _listening(receiver: Endpoint, server: "asyncio.Task[Result]") -> str:
    if server.done():
        ended = server.result()
        raise WaitError(
            f"iperf3 on {receiver.host.name}",
            0,
            f"iperf3 exited with status {ended.status}: {ended.stderr or ended.stdout}".strip(),
        )
    listens = await receiver.host.query([*receiver.prefix, "sh", "-c", _LISTENS, "sh", str(IPERF_PORT)], ok=None)
    return "" if listens.ok else "iperf3 is not listening yet"


async def clocks(cluster: Cluster) -> tuple[Clock, ...]:
    """Measure each host's clock offset from this machine, using the sample with the shortest round trip."""
    return tuple((await cluster.each(lambda _node, host: _clock(host))).values())


async def _clock(host: Host) -> Clock:
    samples = [await _sample(host) for _ in range(CLOCK_SAMPLES)]
    return min(samples, key=lambda clock: clock.error)


async def _sample(host: Host) -> Clock:
    """Sample a host's clock offset as NTP does (RFC 5905, section 8). The error is at most half the round trip."""
    began, first = time.time(), time.monotonic()
    theirs = float((await host.query(["date", "+%s.%N"])).stdout)
    half = (time.monotonic() - first) / 2
    return Clock(host.name, 1000 * (theirs - began - half), 1000 * half)
