"""Render the configuration files of Network UPS Tools (NUT).

The files use the standard paths, because the udev rules and the shutdown hook of the NUT packages read them there.
"""

import re
from dataclasses import dataclass, field

from meshctl.host.base import File, Files, text
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.ups import Ups

MODE, MONITOR = "/etc/nut/nut.conf", "/etc/nut/upsmon.conf"
DRIVER, SERVER, USERS = "/etc/nut/ups.conf", "/etc/nut/upsd.conf", "/etc/nut/upsd.users"
TIMER, TIMER_SCRIPT = "/etc/nut/upssched.conf", "/usr/local/lib/meshctl/ups-on-battery"
RETRY = "/etc/systemd/system/nut-server.service.d/meshctl.conf"

MONITOR_UNIT, SERVER_UNIT = "nut-monitor.service", "nut-server.service"
ENUMERATOR = "nut-driver-enumerator.service"
"""The service that creates, restarts and removes a unit for each driver in ups.conf."""


@dataclass(frozen=True, slots=True)
class Passwords:
    """The passwords of the primary and secondary NUT users.

    The primary user can shut down all hosts, so its password is stored only on the host that is connected to the UPS.
    """

    secondary: str = field(repr=False)
    primary: str = field(default="", repr=False)


def public(ups: Ups, node: Node) -> Files:
    """Return the host's NUT configuration files that do not contain passwords."""
    mode = {MODE: text(_render("nut.conf", serves=ups.host == node.name))}
    if ups.host != node.name:
        return mode
    own = {DRIVER: _for_nut(_render("ups.conf", ups=ups)), SERVER: _for_nut(_render("upsd.conf", ups=ups, node=node))}
    timer = {
        TIMER: _for_nut(_render("upssched.conf", ups=ups, script=TIMER_SCRIPT)),
        TIMER_SCRIPT: text(_render("on-battery"), mode=0o755),
    }
    return {**mode, **own, **timer, RETRY: text(_render("retry.conf"))}


def private(topology: Topology, ups: Ups, node: Node, passwords: Passwords) -> Files:
    """Return the host's NUT configuration files that contain passwords."""
    primary = ups.host == node.name
    kind = "primary" if primary else "secondary"
    password = re.sub(r'[\\"#]', r"\\\g<0>", passwords.primary if primary else passwords.secondary)
    login = f'{kind if ups.host else ups.user} "{password}" {kind}'
    monitor = _for_nut(_render("upsmon.conf", ups=topology.ups_address, login=login, primary=primary), secret=True)
    users = {USERS: _for_nut(_render("upsd.users", passwords=passwords), secret=True)} if primary else {}
    return {**users, MONITOR: monitor}


def _render(name: str, **values: object) -> str:
    return environment(__package__).get_template(f"{name}.j2").render(**values)


def _for_nut(content: str, *, secret: bool = False) -> File:
    return text(content, mode=0o640, group="nut", secret=secret)
