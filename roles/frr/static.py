"""Configure static routes in systemd-networkd: a direct route to each loopback, and fallbacks via a third host."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.network import deadman, networkd, policyrules
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import erase, present
from meshctl.services.templates import environment
from meshctl.topology import Node, Port, Topology

from . import parse
from .reach import loopbacks, route_commands

DIRECT, OVER_A_THIRD = 100, 200
"""The metrics of direct routes and of fallback routes.

FRR uses the metric 20, so static routes and FRR's routes can coexist while the routing protocol is being changed.
"""

MOST_DETOURS = 3
"""The maximum number of fallback routes per loopback. Any one of them can replace the direct route."""

SYSCTL = "/etc/sysctl.d/60-meshctl-static.conf"
SKIP_DEAD = "net.ipv4.conf.all.ignore_routes_with_linkdown"
"""The sysctl that tells the kernel to ignore routes whose NIC has no carrier."""

SKIP_DEAD6 = SKIP_DEAD.replace("ipv4", "ipv6")

_PREFIXES = {"networkd": "05-meshctl-", "netplan": "10-netplan-"}
"""The prefix of each cable's .network file, by renderer. netplan's generated files accept drop-ins like any other."""
_NETWORK_FILE = "/etc/systemd/network/{}{}.network"
_NETPLAN_FILE = "/etc/netplan/90-meshctl.yaml"
_OTHER_RENDERER_FILES = ("/etc/netplan/*meshctl*", "/etc/network/interfaces.d/meshctl", "/etc/rc.d/*meshctl")
"""The files that the links role writes if a program other than systemd-networkd configures the links."""
_READ_STATE = ("sh", "-c", 'sysctl -n "$0" "$@" | sort | head -n 1; systemctl is-active systemd-networkd.service; :')

SETTLING = 10.0
"""Seconds to wait for systemd-networkd to add the routes.

The wait must end before the host automatically rolls back the unconfirmed network change.
"""

OTHERS = 60.0
"""Seconds to wait for the other hosts to catch up while the cluster switches routing protocols."""


@dataclass(frozen=True, slots=True)
class StaticRoute:
    """A route to a loopback over one cable."""

    target: str
    port: Port
    metric: int
    source: str
    gateway: str


def link_local(node: Node) -> str:
    """Return the address that a node has on every cable, so that its neighbours can name it as their IPv6 next hop."""
    return f"fe80::{node.id:x}"


def _sysctls(node: Node) -> list[str]:
    return [*([SKIP_DEAD] if node.loopback != node.loopback6 else []), *([SKIP_DEAD6] if node.loopback6 else [])]


def wanted_routes(topology: Topology, node: Node) -> Iterator[StaticRoute]:
    """Yield a node's static routes to each other node.

    The routes over direct cables come first, in topology order. The fallback routes via a third host follow.
    """
    for other in topology.nodes:
        if other.name == node.name:
            continue
        direct = [port for port in node.ports if port.peer == other.name]
        detours = [port for port in node.ports if port.peer != other.name][:MOST_DETOURS]
        for base, ports in ((DIRECT, direct), (OVER_A_THIRD, detours)):
            for i, port in enumerate(ports):
                for target, source in loopbacks(other, node, topology.families):
                    gateway = link_local(topology.node(port.peer)) if ":" in target else port.neighbour
                    yield StaticRoute(target, port, base + i, source, gateway)


def render(topology: Topology, node: Node, renderer: str = "") -> Files:
    """Return a systemd-networkd drop-in with routes for each cable, and the sysctl file."""
    template = environment(__package__).get_template("static.conf.j2")
    routes = list(wanted_routes(topology, node))
    prefix = _PREFIXES.get(renderer or node.renderer, _PREFIXES["networkd"])
    files = {
        _dropin(prefix, port.nic): text(
            template.render(
                node=node, port=port, link_local=link_local, ways=[route for route in routes if route.port == port]
            )
        )
        for port in node.ports
    }
    why = "Without it a route over a cable without carrier stays in use."
    settings = "".join(f"{key} = 1\n" for key in _sysctls(node))
    return {**files, SYSCTL: text(f"# {HEADER}\n# {why}\n{settings}")}


async def apply(topology: Topology, node: Node, host: Host) -> None:
    """Write the route files and have systemd-networkd apply them if the kernel's routes differ.

    Raises RefusedError if a different program configures the links.
    """
    renderer, switched = await _read_renderer(node, host)
    files = render(topology, node, renderer)
    differing, missing = await asyncio.gather(host.differing(files), _missing(topology, node, host))
    if differing or missing:
        deadline = deadman.deadline(topology)
        async with deadman.guarded(host, files, {port.nic for port in node.ports}, deadline=deadline):
            written = await host.put(files)
            if written - {SYSCTL}:
                await networkd.reload(host, reason="systemd-networkd has not read its files yet")
            elif missing:
                nics = [port.nic for port in node.ports]
                await host.run(["networkctl", "reconfigure", *nics], reason=f"the kernel has no route {missing}")
            await host.until("static routes", lambda: _missing(topology, node, host), timeout=SETTLING, every=0.1)
    if not switched:
        reason = "routes over a cable without carrier would stay in use"
        await host.run(["sysctl", "-q", "-w", *(f"{key}=1" for key in _sysctls(node))], reason=reason)


async def wait_for_others(node: Node, cluster: Cluster, host: Host, patience: float) -> None:
    """Wait until every other host has a static route to this node, so that the previous protocol can stop."""
    others = [other for other in cluster.topology.nodes if other.name != node.name]

    async def probe() -> str:
        seen = await asyncio.gather(*(_kernel_routes(cluster.topology, cluster.host(other)) for other in others))
        lacking = [other.name for other, routes in zip(others, seen, strict=True) if not _has_route_to(routes, node)]
        return f"the route is missing on {', '.join(lacking)} (run bootstrap on all hosts)" if lacking else ""

    await host.until(
        f"the other hosts' static routes to {node.name} before continuing", probe, timeout=patience, every=0.3
    )


async def leftovers(host: Host) -> list[str]:
    """Return the paths of the static route files that exist on the host."""
    return await present(host, _dropin("", "*"), SYSCTL)


async def remove_routes(topology: Topology, host: Host, files: list[str]) -> None:
    """Remove the static routes and their files once they are no longer needed."""
    reason = "the static routes are no longer needed"
    directories = [PurePosixPath(path).parent for path in files if path != SYSCTL]
    nics = {directory.name.split("-", 2)[2].removesuffix(".network.d") for directory in directories}
    async with deadman.guarded(host, files, nics, deadline=deadman.deadline(topology)):
        await erase(host, *files, *map(str, directories), reason=reason)
        await networkd.reload(host, reason=reason)
        await host.run(["sysctl", "-q", "-e", "-w", f"{SKIP_DEAD}=0", f"{SKIP_DEAD6}=0"], reason=reason)


def route_problems(topology: Topology, node: Node, routes: tuple[parse.Route, ...]) -> Iterator[Problem]:
    """Yield a problem for each static route that is missing from the kernel or has the wrong source address."""
    have = {(route.destination, route.nic, route.metric): route for route in routes if route.protocol == "static"}
    for wanted in wanted_routes(topology, node):
        route = have.get((wanted.target, wanted.port.nic, wanted.metric))
        if route is None or route.source != wanted.source:
            yield Problem(
                node.name,
                f"static route to {wanted.target} over {wanted.port.nic}",
                expected=f"via {wanted.gateway}, metric {wanted.metric}, source {wanted.source}",
                seen="no such route" if route is None else f"a route with source {route.source or 'address unset'}",
                command=f"ip {'-6 ' if ':' in wanted.target else ''}route show {wanted.target}",
                advice=bootstrap_first(
                    f"Run bootstrap again. As a temporary fix, run: networkctl reconfigure {wanted.port.nic}"
                ),
            )


def sysctl_problems(node: Node, output: str) -> Iterator[Problem]:
    """Yield a problem if the sysctl output shows that the kernel uses routes over cables without carrier."""
    if output[:1] != "1":
        yield Problem(
            node.name,
            "routes over a cable without carrier are still used",
            expected=", ".join(f"{key} = 1" for key in _sysctls(node)),
            seen=output.split("\n", maxsplit=1)[0] or "nothing",
            command=f"sysctl {' '.join(_sysctls(node))}",
            advice=f"Find out what resets this sysctl. {SYSCTL} should be read at every boot.",
        )


async def problems(topology: Topology, node: Node, host: Host) -> list[Problem]:
    """Return all problems with static routing on one host."""
    routes, result, detours = await asyncio.gather(
        _kernel_routes(topology, host),
        host.query([*_READ_STATE, *_sysctls(node)]),
        policyrules.find_detours(topology, node, host),
    )
    elsewhere = policyrules.detour_problems(topology, node, detours, {route.destination for route in routes})
    return [*route_problems(topology, node, routes), *sysctl_problems(node, result.stdout), *elsewhere]


async def _read_renderer(node: Node, host: Host) -> tuple[str, bool]:
    """Return "networkd" or "netplan", and whether the kernel skips routes without a carrier.

    Raises RefusedError if a different program configures the links.
    """
    result, files, other_files = await asyncio.gather(
        host.query([*_READ_STATE, *_sysctls(node)]),
        present(host, *(_NETWORK_FILE.format(_PREFIXES["networkd"], port.nic) for port in node.ports)),
        present(host, *_OTHER_RENDERER_FILES),
    )
    value, _, state = result.stdout.partition("\n")
    if not (files or other_files):
        raise HostError(
            host.name, "the links are not configured yet", advice="Run bootstrap, including the links role."
        )
    netplan = _NETPLAN_FILE in other_files
    if state.strip() not in {"active", "activating", "reloading"} or not (netplan or len(files) == len(node.ports)):
        raise RefusedError(
            host.name,
            "static routes need systemd-networkd, but a different program configures this host's links",
            advice="Set `routing: {protocol: ospf}`, or `renderer: networkd` for this host.",
        )
    return "netplan" if netplan else "networkd", value == "1"


async def _missing(topology: Topology, node: Node, host: Host) -> str:
    found = [
        problem.what.removeprefix("static route ")
        for problem in route_problems(topology, node, await _kernel_routes(topology, host))
    ]
    return "; ".join(found)


async def _kernel_routes(topology: Topology, host: Host) -> tuple[parse.Route, ...]:
    tables = await asyncio.gather(*map(host.query, route_commands(topology)))
    return tuple(route for one in tables for route in parse_output(host.name, one.argv, parse.routes, one.stdout))


def _has_route_to(routes: tuple[parse.Route, ...], node: Node) -> bool:
    return any(route.protocol == "static" and route.destination == str(node.loopback) for route in routes)


def _dropin(prefix: str, nic: str) -> str:
    return f"{_NETWORK_FILE.format(prefix, nic)}.d/50-meshctl-static.conf"
