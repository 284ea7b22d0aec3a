"""Configure chrony so that the nodes use each other as time sources.

The configuration works with ifupdown, systemd-networkd and NetworkManager.
"""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.systemd.units import Unit, start_units, units, unread
from meshctl.services.templates import environment, program
from meshctl.topology import Node, Topology

CHRONY = "/etc/chrony/conf.d/meshctl.conf"
ORPHAN = "/etc/chrony/conf.d/meshctl.orphan.conf"
_AT_ONCE = "local stratum 10 orphan waitunsynced 0"
"""Since 4.7, chrony waits five minutes before the hosts follow each other. Earlier versions reject this option."""
UNIT = "chrony.service"
TIMER = "meshctl-chrony.timer"
"""The systemd timer that tells chrony to resume using the other nodes as time sources.

When a NIC changes state, chrony's hooks for ifupdown, networkd-dispatcher and NetworkManager run `chronyc onoffline`.
That command marks every unreachable source as offline. The OSPF routes to the other nodes appear a few seconds later,
so without this timer the nodes would stay marked as offline. An additional hook cannot replace the timer, because
ifupdown2 runs hooks in no defined order.
"""
STEP = "/usr/local/lib/meshctl/step-clock"
"""The script with which the same timer steps a wrong clock as soon as a time server answers."""
SERVICE = "meshctl-chrony.service"
_UNIT_DIRECTORY = "/etc/systemd/system"

_TEMPLATES = environment(__package__)


@dataclass(frozen=True, slots=True)
class Clock:
    """The state of chrony and of `meshctl-chrony.timer`, which keeps chrony's time sources online.

    `outdated` is true if chronyd has not read its current configuration.
    """

    chrony: Unit
    timer: Unit
    service: Unit
    outdated: bool
    delays_orphan_mode: bool


def files(topology: Topology, node: Node) -> Files:
    """Return a node's chrony configuration, and the systemd timer and service that look after chronyd."""
    values = {
        "node": node,
        "peers": [peer for peer in topology.nodes if peer != node],
        "servers": dict.fromkeys(topology.ntp),
        "loopbacks": topology.loopbacks,
        "step": STEP,
    }
    paths = {CHRONY: "chrony.conf.j2"} | {f"{_UNIT_DIRECTORY}/{name}": f"{name}.j2" for name in (SERVICE, TIMER)}
    rendered = {path: text(_TEMPLATES.get_template(template).render(**values)) for path, template in paths.items()}
    return {**rendered, STEP: text(program(Path(__file__).with_name("step-clock.sh")), mode=0o755)}


async def read_clock(host: Host) -> Clock:
    """Read the state of chrony and `meshctl-chrony.timer` from the host."""
    found, changed, option = await asyncio.gather(
        units(host, UNIT, TIMER, SERVICE),
        unread(host, UNIT, CHRONY, ORPHAN),
        host.query(["chronyd", "-p", _AT_ONCE], ok=None),
    )
    return Clock(found[UNIT], found[TIMER], found[SERVICE], bool(changed), option.ok)


async def start(host: Host, clock: Clock, written: frozenset[str]) -> None:
    """Enable and start chrony and `meshctl-chrony.timer`. Restart chronyd if its configuration has changed."""
    if not clock.chrony.enabled:
        await host.run(["systemctl", "enable", UNIT], reason="chrony would not start at boot")
    if clock.delays_orphan_mode:
        written |= await host.put({ORPHAN: text(f"# {HEADER}\n{_AT_ONCE}\n")})
    if written & {CHRONY, ORPHAN} or clock.outdated or not clock.chrony.runs:
        reason = "chrony's peers changed" if clock.chrony.runs else "chrony is not running"
        await start_units(host, UNIT, reason=reason, restart=True)
    updated = clock.timer.runs and f"{_UNIT_DIRECTORY}/{SERVICE}" in written
    if updated or clock.timer.stale or clock.service.stale:
        await host.run(["systemctl", "daemon-reload"], reason=f"{TIMER} or its service has changed")
    if not (clock.timer.enabled and clock.timer.runs):
        await host.run(
            ["systemctl", "enable", "--now", TIMER],
            reason="without this timer, chrony's time sources can stay offline after a network change",
        )
