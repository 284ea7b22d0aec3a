"""Compare each cable's configuration with the kernel's state, and test the cable with pings."""

import asyncio
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.host.base import Host, Result
from meshctl.services.network import nicnames as naming
from meshctl.topology import Cable, End, Node, Port

from . import direction
from .parse import Link
from .wanted import Device, devices

SMALL = 56
_SILENT = "no answer over"
NO_SUCH_COMMAND = 127


def drift(node: Node, links: Mapping[str, Link]) -> dict[str, str]:
    """Map each device that differs from the topology to a description of the difference."""
    wrong = {device.name: _difference(device, links.get(device.name)) for device in devices(node)}
    return {name: what for name, what in wrong.items() if what}


def _difference(device: Device, link: Link | None) -> str:
    if link is None:
        return f"{device.name} does not exist"
    if device.master and link.master != device.master:
        return f"{device.name} is not a member of {device.master}" + (f", but of {link.master}" if link.master else "")
    if not link.up:
        return f"{device.name} is down"
    if missing := [address for address in device.addresses if address not in link.addresses]:
        return f"{device.name} lacks {', '.join(map(str, missing))}"
    if device.mtu and link.mtu != device.mtu:
        return f"{device.name} has MTU {link.mtu} instead of {device.mtu}"
    return ""


def check(
    node: Node, links: Mapping[str, Link], known: Mapping[str, str], ignored_cables: Collection[int] = ()
) -> Iterator[Problem]:
    """Yield the problems with one host's interfaces.

    `known` maps NIC names to their MAC addresses at the last bootstrap. The caller reports the carrier of the
    `ignored_cables`.
    """
    virtual = {device.name for device in devices(node) if device.virtual}  # A bond shares its first member's MAC.
    now = {link.name: link.mac for link in links.values() if link.name not in virtual}
    for nic, wrong in drift(node, links).items():
        if new := naming.renamed(nic, known, now):
            advice = naming.advice(node, nic, new, known[nic])
            yield Problem(
                node.name, f"the NIC {nic} has been renamed to {new}", nic, new, "ip -br link", advice, final=True
            )
            continue
        what = f"{wrong} (cable {cable})" if (cable := _cable_name(node, nic)) else wrong
        yield Problem(
            node.name, what, _expected(node, nic), wrong, f"ip addr show {nic}; networkctl status {nic}",
            bootstrap_first("Run bootstrap again. If the problem persists, another program configures this NIC.")
            if nic in links or nic in virtual else naming.missing(node, nic),
        )  # fmt: skip
    for port in {port.nic: port for port in reversed(node.ports)}.values():
        link = None if port.cable in ignored_cables else links.get(port.nic)
        if link and link.up and not link.carrier:
            yield Problem(
                node.name, f"no carrier on {_cable_name(node, port.nic)}", "a link", f"{port.nic} has no carrier",
                f"ip link show {port.nic}",
                f"Check that the cable is plugged in and that {'the switch' if port.shared else port.peer} is "
                "switched on.",
            )  # fmt: skip
        elif link and link.tentative and not port.address:  # Every ping would run into its timeout.
            yield Problem(
                node.name, f"{port.nic} can't use its link-local address (cable {_cable_name(node, port.nic)})",
                "a confirmed address", "a tentative address", f"ip -6 addr show {port.nic}",
                "Duplicate address detection takes two seconds. "
                "`dadfailed` means that the other end has the same address; "
                "check whether both NICs have the same MAC address.",
            )  # fmt: skip


def _cable_name(node: Node, nic: str) -> str:
    ports = (port for port in node.ports if nic in {port.nic, *(plug.nic for plug in port.members)})
    return next((f"{node.name}:{p.nic} <-> {p.peer}:{p.peer_nic}" for p in ports), "")


def _expected(node: Node, nic: str) -> str:
    wanted = next(device for device in devices(node) if device.name == nic)
    if nic == "lo":
        return ", ".join(map(str, wanted.addresses))
    if wanted.master:
        return f"a member of {wanted.master}"
    addresses = ", ".join(map(str, wanted.addresses)) or "up"
    return f"{addresses}, MTU {wanted.mtu}" if wanted.addresses or wanted.routed else addresses


@dataclass(frozen=True, slots=True)
class Direction:
    """One direction of a cable."""

    cable: Cable
    node: Node
    port: Port

    @property
    def size(self) -> int:
        """The payload size for `ping -s` that fills the cable's MTU."""
        return self.port.payload

    def ping(self, size: int) -> list[str]:
        """Return the command that sends one unfragmented ping through this NIC and waits one second."""
        argv = ["ping", "-n", "-q", "-M", "do", "-s", str(size), "-c", "1", "-W", "1"]
        return [*argv, *self.port.reach]


async def ping_all(cluster: Cluster) -> list[Problem]:
    """Ping over every cable from both ends in parallel, and return the problems."""
    ways = [way for cable in cluster.topology.cables for way in _directions(cluster, cable)]
    found = await asyncio.gather(*(_ping_problem(way, cluster.host(way.node)) for way in ways))
    failed = [(way, problem) for way, problem in zip(ways, found, strict=True) if problem]
    silent = Counter(way.port.cable for way, problem in failed if problem.what.startswith(_SILENT))
    both = [cable for cable, count in silent.items() if count > 1]
    deaf = await direction.one_way_cables(cluster.topology, cluster.hosts, both) if both else {}
    one_way = [direction.problem(cluster.topology, cluster.topology.cables[cable], end) for cable, end in deaf.items()]
    return [*one_way, *(problem for way, problem in failed if way.port.cable not in deaf)]


def _directions(cluster: Cluster, cable: Cable) -> tuple[Direction, Direction]:
    return _direction(cluster, cable, cable.a, cable.b), _direction(cluster, cable, cable.b, cable.a)


def _direction(cluster: Cluster, cable: Cable, end: End, far: End) -> Direction:
    node = cluster.topology.node(end.node)
    return Direction(cable, node, next(port for port in node.ports if port.nic == end.nic and port.peer == far.node))


async def _ping_problem(way: Direction, host: Host) -> Problem | None:
    argv = way.ping(way.size)
    result = await host.query(argv, ok=None)
    if result.ok:
        return None
    if result.status == NO_SUCH_COMMAND:
        advice = "Run apt-get install iputils-ping. The system role does this unless packages.install is off."
        return Problem(way.node.name, "ping is not installed", "iputils-ping", "no such command", "which ping", advice)
    small = await host.query(way.ping(SMALL), ok=None)
    return _failed_ping_problem(way, argv, result, small_passes=small.ok)


def _failed_ping_problem(way: Direction, argv: list[str], result: Result, *, small_passes: bool) -> Problem:
    peer = f"{way.port.peer}:{way.port.peer_nic}"
    if small_passes:
        small = SMALL + way.cable.mtu - way.size
        what, seen = f"{way.cable} does not carry its MTU", f"{small} bytes pass, {way.cable.mtu} don't"
        advice = "Check whether a switch or media converter between the two NICs has a smaller MTU."
    else:
        what, seen = f"{_SILENT} {way.cable}", _last_error_line(result) or f"{peer} does not answer"
        advice = (
            f"Check that the cable connects the NICs in the topology. {way.node.name} pings through {way.port.nic}."
        )
    other = f"{way.port.peer_ip} ({peer})" if way.port.peer_ip else peer
    return Problem(
        way.node.name, what, f"an answer of {way.cable.mtu} bytes from {other}", seen, " ".join(argv), advice,
    )  # fmt: skip


def _last_error_line(result: Result) -> str:
    return result.stderr.strip().splitlines()[-1] if result.stderr.strip() else ""
