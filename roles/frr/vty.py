"""Read and change the state and configuration of the FRR daemons on one host."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from meshctl.errors import CommandError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.network import vtysh
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import Unit, start_units, units

from . import parse, route_retry, static

CONF = "/etc/frr/frr.conf"
DAEMONS = "/etc/frr/daemons"
VTYSH = "/usr/local/lib/meshctl/frr-vtysh"
"""The vtysh wrapper that FRR's start scripts call to load frr.conf."""
UNIT = "frr.service"
DROP_IN = f"/etc/systemd/system/{UNIT}.d/meshctl.conf"
"""The systemd drop-in that removes the start rate limit of frr.service and pulls in meshctl-frr-routes.service."""
OURS = ("grep", "-qs", "meshctl", CONF)

RUNS = ("show daemons", "show running-config")
RUNNING = vtysh.show_command(*RUNS)

# vtysh forks one reader per daemon, and each would get only part of a pipe, so the script uses a file. The exit code of
# vtysh does not indicate success.
_LOAD = """\
umask 077 && f=$(mktemp) || exit
trap 'rm -f "$f"' EXIT
trap 'exit 143' HUP INT TERM
cat >"$f" && vtysh -f "$f" >/dev/null 2>&1
"""

# The pipe is needed because sshd may pass a socket as stdin, and a socket cannot be opened as /dev/stdin.
_CHECK = "cat | vtysh -C -f /dev/stdin"


@dataclass(frozen=True, slots=True)
class FrrState:
    """The state of FRR on a host before meshctl changes anything."""

    active: bool
    enabled: bool
    stale: bool
    """Whether systemd has not loaded the current files of frr.service or meshctl-frr-routes.service."""
    daemons: frozenset[str]
    running: str
    shown: str
    """The whole output of vtysh, which ends with each daemon's prefix lists."""
    saved: str | None
    switched_on: frozenset[str]
    """The daemons that /etc/frr/daemons enables, whether or not they are running."""
    static: tuple[str, ...]
    """The static route files that an earlier run left on the host."""
    unsourced: frozenset[str]
    """The routing protocols, as `ip route` names them, that have a route for which zebra set no source address."""
    refused: frozenset[str]
    """The destinations of the routes that the kernel refused, or installed without the source address set by zebra."""
    holds_routes: bool
    """Whether the kernel has the temporary routes of `held_routes.py`."""
    attendant: Unit
    """The state of meshctl-frr-routes.service, which reinstalls routes that the kernel refused."""


async def observe(host: Host, routes: Iterable[Sequence[str]], asking: Sequence[str]) -> FrrState:
    """Read the state of FRR on a host, waiting first if FRR is still starting.

    `routes` contains the commands that list the kernel's routes. `asking` is a vtysh command line. It must print the
    running daemons, the running configuration and the routes that the protocols have learned, in that order.
    """
    found, running, saved, daemons_file, left, tables = await asyncio.gather(
        units(host, UNIT, route_retry.UNIT),
        host.query(asking, ok=None),
        host.read(CONF),
        host.read(DAEMONS),
        static.leftovers(host),
        asyncio.gather(*(host.query(argv, ok=None) for argv in routes)),
    )
    if running.status == vtysh.STARTING:
        await host.until("FRR to finish starting", lambda: _starting(host), timeout=90, every=0.1)
        return await observe(host, routes, asking)
    daemons, configuration = parse.running(running.stdout)
    routes_chosen = vtysh.answers(running.stdout)
    sourced = parse.destinations_with_source(routes_chosen)
    bare: dict[str, str] = {}
    metrics: set[int] = set()
    for table in (table for table in tables if table.ok):
        bare |= parse_output(host.name, table.argv, parse.unsourced, table.stdout)
        metrics |= {route.metric for route in parse_output(host.name, table.argv, parse.routes, table.stdout)}
    return FrrState(
        active=found[UNIT].active,
        enabled=found[UNIT].enabled,
        stale=any(unit.stale for unit in found.values()),
        daemons=daemons,
        running=configuration,
        shown=running.stdout,
        saved=saved,
        switched_on=parse.enabled_daemons(daemons_file or ""),
        static=tuple(left),
        unsourced=frozenset(protocol for to, protocol in bare.items() if to not in sourced),
        refused=parse.refused_destinations(routes_chosen) | (bare.keys() & sourced),
        holds_routes=parse.HELD_METRIC in metrics,
        attendant=found[route_retry.UNIT],
    )


async def _starting(host: Host) -> str:
    answer = await host.query(RUNNING, ok=None)
    return "FRR's start scripts are still running" if answer.status == vtysh.STARTING else ""


def refuse_foreign(host: Host, seen: FrrState) -> None:
    """Raise RefusedError if FRR on the host has a configuration that meshctl did not create."""
    for where, content in ((CONF, seen.saved or ""), ("the running FRR", seen.running)):
        if line := parse.foreign(content):
            raise RefusedError(
                host.name,
                f"{where} has a configuration that meshctl did not create: `{line}`",
                advice=f"If you do not need that configuration, run `mv {CONF} /root/; systemctl restart frr`. "
                "Then try again.",
            )


async def check_syntax(host: Host, conf: str) -> None:
    """Check a configuration with vtysh without applying it. Raises CommandError if FRR rejects it."""
    argv = ["sh", "-c", _CHECK]
    result = await host.query(argv, stdin=conf.encode(), ok=None)
    if not result.ok:
        advice = "Nothing was changed. Compare FRR's version with the versions that meshctl supports."
        raise CommandError(
            host.name, argv, result.status, parse.redacted(result.stderr or result.stdout), advice=advice
        )


async def remove_foreign_lines(host: Host, lines: list[tuple[str, str]]) -> None:
    """Remove manually added FRR settings from interfaces that are not part of the mesh.

    Reloading FRR cannot remove these settings; see `parse.foreign_lines` for the reason.
    """
    for interface, line in lines:
        argv = ["vtysh", "-c", "configure terminal", "-c", interface, "-c", parse.removal_command(line)]
        await host.run(argv, reason=f"the running configuration has `{interface} / {parse.redacted(line)}`")


async def load_lines(host: Host, lines: str, *, reason: str) -> None:
    """Add lines to FRR's running configuration before a reload.

    Use this for lines that must take effect early, and for secrets, which frr-reload would log. A failure is detected
    later, when the running configuration is compared with the desired configuration.
    """
    await host.run(["sh", "-c", _LOAD], reason=reason, stdin=lines.encode())


async def start_with(host: Host, wanted: str, reason: str) -> None:
    """Start or restart FRR and wait until it has loaded its configuration, retrying once."""
    await start_units(host, UNIT, reason=reason, restart=True)
    try:
        await wait_for_configuration(host, wanted)
    except WaitError:  # After a slow start, mgmtd and zebra may never connect to each other.
        await start_units(host, UNIT, reason="FRR has not loaded its configuration", restart=True)
        await wait_for_configuration(host, wanted)


async def wait_for_configuration(host: Host, wanted: str) -> None:
    """Wait until FRR's running configuration matches `wanted`."""
    await host.until("FRR to load its configuration", lambda: difference(host, wanted), timeout=20, every=0.1)


async def daemons(host: Host) -> frozenset[str]:
    """Return the names of the FRR daemons that answer."""
    answer = await host.query(vtysh.show_command("show daemons"), ok=None)
    return parse.running(answer.stdout if answer.ok else "")[0]


async def difference(host: Host, wanted: str) -> str:
    """Describe how the running configuration differs from `wanted`, or return "" if they match."""
    answer = await host.query(RUNNING, ok=None)
    daemons, configuration = parse.running(answer.stdout if answer.ok else "")
    return parse.differences(wanted, configuration) if daemons else "FRR does not answer"
