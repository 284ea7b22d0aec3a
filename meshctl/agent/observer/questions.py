"""The question that each daemon can answer by itself, without a quorum, a disk or another daemon."""

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from meshctl.agent.system import ANSWER, System

_OVS_SOCKETS = {
    "ovsdb-server": "/run/openvswitch/ovsdb-server",
    "ovs-vswitchd": "/run/openvswitch/ovs-vswitchd",
    "ovn-controller": "/run/ovn/ovn-controller",
    "ovn-northd": "/run/ovn/ovn-northd",
    "ovn-ovsdb-server-nb": "/run/ovn/ovnnb_db",
    "ovn-ovsdb-server-sb": "/run/ovn/ovnsb_db",
}
_FRR_DAEMONS = ("zebra", "bfdd", "ospfd", "ospf6d", "fabricd", "bgpd", "vrrpd", "staticd", "mgmtd")
_OVS_VERSION = json.dumps({"method": "version", "params": [], "id": 0}).encode()
_CEPH_VERSION = b'{"prefix": "version"}\0'

UNITS = (
    *(*_OVS_SOCKETS, "frr", "incus", "chrony"),
    *(f"ceph-{kind}@*" for kind in ("mon", "mgr", "mds", "radosgw")),
    *(f"meshctl-{name}" for name in ("healing", "instances", "strays", "ceph-failover", "gateway-watch", "frr-routes")),
    *(f"meshctl-{name}" for name in ("lan", "floating", "exporter", "node", "prometheus", "alertmanager")),
)
"""The services whose failure is reported. `doctor` examines the disk of a failed OSD instead."""


@dataclass(frozen=True)
class Daemon:
    """A running daemon. `ask` raises TimeoutError or BlockingIOError if it hangs."""

    name: str
    unit: str
    ask: Callable[[], object]
    pid_file: str = ""
    """The file with its process id, if it is not the main process of its unit."""


def running_daemons(system: System) -> Iterator[Daemon]:
    """Yield the daemons of the started units. systemd's watchdog looks after meshctl's own."""
    for link in sorted(system.path("/run/systemd/units").glob("invocation:*.service")):
        unit = link.name.removeprefix("invocation:")
        name = unit.removesuffix(".service")
        if name == "frr":
            yield from _routing_daemons(system, unit)
        elif ask := _question(system, name):
            yield Daemon(name, unit, ask)


def _question(system: System, name: str) -> Callable[[], object] | None:
    if name == "incus":
        return partial(system.greet, "/var/lib/incus/unix.socket", b"GET / HTTP/1.0\r\n\r\n")
    if name == "chrony":
        return partial(system.run, "chronyc", "-n", "tracking", seconds=ANSWER)
    if base := _OVS_SOCKETS.get(name):
        pid = "" if base.endswith("_db") else f".{system.read(f'{base}.pid').strip()}"
        return partial(system.greet, f"{base}{pid}.ctl", _OVS_VERSION)
    if re.match("ceph-(mon|mgr|osd|mds)@", name):
        return partial(system.greet, f"/run/ceph/{name.replace('@', '.')}.asok", _CEPH_VERSION)
    return None


def _routing_daemons(system: System, unit: str) -> Iterator[Daemon]:
    for name in _FRR_DAEMONS:
        if system.path(f"/run/frr/{name}.vty").exists():
            yield Daemon(name, unit, partial(system.frr, name, "echo PING"), f"/run/frr/{name}.pid")
