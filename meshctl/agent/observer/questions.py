"""The question that each daemon can answer by itself, without a quorum, a disk or another daemon."""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import takewhile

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
    *(*_OVS_SOCKETS, "frr", "incus", "chrony", "ssh"),
    *(f"ceph-{kind}@*" for kind in ("mon", "mgr", "osd", "mds", "radosgw")),
    *(f"meshctl-{name}" for name in ("healing", "instances", "strays", "ceph-failover", "gateway-watch", "frr-routes")),
    *(f"meshctl-{name}" for name in ("lan", "floating", "exporter", "node", "prometheus", "alertmanager")),
    *(f"meshctl-{name}" for name in ("nsd", "names")),
)
"""The services whose failure is reported."""

Ports = Mapping[str, tuple[str, int]]
_LISTENING = "0A"


@dataclass(frozen=True)
class Daemon:
    """A running daemon. `ask` raises TimeoutError or BlockingIOError if it hangs."""

    name: str
    unit: str
    ask: Callable[[], object]
    pid_file: str = ""
    """The file with its process id, if it is not the main process of its unit."""


def running_daemons(system: System, ports: Ports) -> Iterator[Daemon]:
    """Yield the daemons of the started units. systemd's watchdog looks after meshctl's own."""
    for link in sorted(system.path("/run/systemd/units").glob("invocation:*.service")):
        unit = link.name.removeprefix("invocation:")
        name = unit.removesuffix(".service")
        if name == "frr":
            yield from _routing_daemons(system, unit)
        elif name == "ssh" and name in ports:
            yield Daemon(name, unit, partial(_check_accepting, system, ports[name][1]))
        elif name in ports:
            yield Daemon(name, unit, partial(system.greet, ports[name], b"OPTIONS * HTTP/1.0\r\n\r\n"))
        elif ask := _question(system, name):
            yield Daemon(name, unit, ask)


def _question(system: System, name: str) -> Callable[[], object] | None:
    if name == "incus":
        return partial(system.greet, "/var/lib/incus/unix.socket", b"GET / HTTP/1.0\r\n\r\n")
    if name == "chrony":
        return partial(system.run, "chronyc", "-n", "tracking", seconds=ANSWER)
    if name in _OVS_SOCKETS:
        return partial(greet_ovs_daemon, system, name)
    if re.match("ceph-(mon|mgr|osd|mds)@", name):
        return partial(system.greet, f"/run/ceph/{name.replace('@', '.')}.asok", _CEPH_VERSION)
    if name.startswith("ceph-radosgw@"):
        return partial(_greet_gateway, system, name.partition("@")[2])
    return None


def greet_ovs_daemon(system: System, name: str) -> None:
    """Ask a daemon of Open vSwitch or OVN for its version. Raises OSError if it hangs or does not run."""
    base = _OVS_SOCKETS[name]
    pid = "" if base.endswith("_db") else f".{system.read(f'{base}.pid').strip()}"
    system.greet(f"{base}{pid}.ctl", _OVS_VERSION)


def _greet_gateway(system: System, client: str) -> None:
    """Ask the newest admin socket. Their names contain the process id, and a killed gateway leaves its own behind."""
    sockets = system.path("/run/ceph").glob(f"ceph-client.{client}.*asok")
    if not (newest := max(sockets, key=lambda one: one.stat().st_mtime, default=None)):
        raise FileNotFoundError
    system.greet(f"/run/ceph/{newest.name}", _CEPH_VERSION)


def _check_accepting(system: System, port: int) -> None:
    """Raise TimeoutError if connections keep waiting for sshd. One of our own would fill its log."""
    deadline = system.monotonic() + system.stretched(ANSWER)
    while any(_waiting_connections(system, port)):
        if system.monotonic() > deadline:
            raise TimeoutError
        system.sleep(0.2)


def _waiting_connections(system: System, port: int) -> Iterator[int]:
    for table in system.path("/proc/net").glob("tcp*"):
        with table.open() as lines:  # The listening sockets come first, and reading all the others takes long.
            rows = takewhile(lambda row: row[3] in {"st", _LISTENING}, map(str.split, lines))
            yield from (int(row[4].partition(":")[2], 16) for row in rows if row[1].endswith(f":{port:04X}"))


def _routing_daemons(system: System, unit: str) -> Iterator[Daemon]:
    for name in _FRR_DAEMONS:
        if system.path(f"/run/frr/{name}.vty").exists():
            yield Daemon(name, unit, partial(system.frr, name, "echo PING"), f"/run/frr/{name}.pid")


def dead_routing_daemons(system: System) -> list[str]:
    """Return the daemons that watchfrr cannot start. The unit stays active without them."""
    try:
        (status,) = system.frr("watchfrr", "show watchfrr")
    except OSError:  # FRR is stopped, which its unit shows.
        return []
    return [name for name in _FRR_DAEMONS if re.search(rf"(?m)^ +{name} +Down", status)]
