"""The probes that find daemons which hang or have failed. A hung daemon is killed, so that it is started again.

Instances outlive each of these daemons.
"""

import json
import logging
from collections import Counter

from meshctl.agent import host_processes
from meshctl.agent.system import System

from . import osds, record, serving, system_disk
from .pressure import is_starved, waits_in_kernel
from .questions import UNITS, Daemon, Ports, dead_routing_daemons, running_daemons
from .record import Fault, Reading

HUNG, FAILED = "daemon-hung", "daemon-failed"
REPORT, RESTART = 2, 4
"""The numbers of unanswered questions in a row after which a daemon is reported, and after which it is restarted."""
RESTARTS, PERIOD = 3, 3600
STARTUP = 300
"""The seconds for which a daemon may be silent before its first answer, for example to replay a journal."""
_NOT_EXECUTED = {"127", "203"}
"""The exit codes for a missing library and a missing program."""
_HISTORY = f"{record.DIRECTORY}/restarts"

_log = logging.getLogger(__name__)


class DaemonProbe:
    """The daemons of the host `name`. `ports` has the address of each one that has no Unix socket, by unit."""

    def __init__(self, system: System, name: str, ports: Ports | None = None) -> None:
        self._system, self._name, self._ports = system, name, ports or {}
        self._misses: Counter[str] = Counter()
        self._answered: dict[str, float] = {}

    def read(self) -> Reading:
        silent = [daemon for daemon in running_daemons(self._system, self._ports) if self._is_silent(daemon)]
        self._misses = Counter({daemon.name: self._misses[daemon.name] + 1 for daemon in silent})
        hung = [one for one in silent if self._misses[one.name] >= REPORT and self._has_started(one)]
        return Reading([self._handle(daemon) for daemon in hung if not self._waits_for_test_write(daemon)])

    def _is_silent(self, daemon: Daemon) -> bool:
        try:
            daemon.ask()
        except OSError as error:  # A daemon that refuses the connection is starting or has exited.
            return isinstance(error, TimeoutError | BlockingIOError)
        self._answered[daemon.name] = self._system.monotonic()
        return False

    def _has_started(self, daemon: Daemon) -> bool:
        shown = self._system.run("systemctl", "show", "-p", "ActiveState,InactiveExitTimestampMonotonic", daemon.unit)
        values = dict(line.split("=", 1) for line in shown.splitlines())
        began = int(values["InactiveExitTimestampMonotonic"]) / 1e6
        overdue = self._system.monotonic() - began > self._system.stretched(STARTUP)
        return values["ActiveState"] == "active" and (overdue or self._answered.get(daemon.name, 0) > began)

    def _waits_for_test_write(self, daemon: Daemon) -> bool:
        """Return whether the daemon is a bypassed OSD that still runs. Its disk is the fault, and is reported."""
        faults = current.faults if (current := record.current(self._system)) else []
        bypassed = {f"ceph-osd@{one.details['osd']}" for one in faults if one.issue == osds.BYPASSED}
        return daemon.name in bypassed and serving.answers_on_network(self._system, daemon.name, self._pid(daemon))

    def _pid(self, daemon: Daemon) -> int:
        """Return the daemon's process id, or 0 if it has exited."""
        if daemon.pid_file:
            return int(self._system.read(daemon.pid_file) or 0)
        return int(self._system.run("systemctl", "show", "--value", "-p", "MainPID", daemon.unit))

    def _handle(self, daemon: Daemon) -> Fault:
        evidence = f"{daemon.name} runs, but does not answer"
        # Without its routes, the host would soon count as lost, and its instances would be restarted elsewhere.
        is_due = self._misses[daemon.name] >= (REPORT if daemon.pid_file else RESTART)
        obstacle = self._obstacle(daemon)
        if is_due and not obstacle and daemon.name.startswith("ceph-"):
            obstacle = serving.why_still_needed(self._system, daemon.name, self._pid(daemon))
        if obstacle:
            evidence += f". It is not restarted, because {obstacle}"
        elif is_due:
            self._restart(daemon)
        return Fault(HUNG, daemon.name, evidence, {"unit": daemon.unit})

    def _obstacle(self, daemon: Daemon) -> str:
        system = self._system
        if sum(name == daemon.name for name, _ in self._recent_restarts()) >= RESTARTS:
            return f"it has been restarted {RESTARTS} times within an hour"
        if system.host_reserved(self._name):
            return "a run of meshctl is changing this host"
        if record.reports(system, system_disk.FAILED) or record.reports(system, system_disk.FULL):
            return "it could not start without the system disk"
        return self._reason_for_silence(daemon)

    def _reason_for_silence(self, daemon: Daemon) -> str:
        """Return what a daemon waits for, if a restart would not end that wait."""
        system = self._system
        if is_starved(system, daemon.unit, "cpu", "memory", "io"):
            return "it waits for the CPU, for memory or for a disk"
        if waits_in_kernel(system, self._pid(daemon)):
            return "it waits in the kernel, for example for a NIC that resets"
        if daemon.name == "incus" and host_processes.matching(system, r"\.pyz release "):
            return "healing has frozen it to close the disks of lost instances"
        return ""

    def _recent_restarts(self) -> list[tuple[str, float]]:
        history = json.loads(self._system.read(_HISTORY) or "[]")
        return [(name, time) for name, time in history if self._system.monotonic() - time < PERIOD]

    def _restart(self, daemon: Daemon) -> None:
        system, draft = self._system, self._system.path(f"{_HISTORY}.new")
        draft.write_text(json.dumps([*self._recent_restarts(), (daemon.name, system.monotonic())]))
        draft.replace(system.path(_HISTORY))
        _log.warning("restarting %s, because it does not answer", daemon.name)
        del self._misses[daemon.name]
        system.run("systemctl", "reset-failed", daemon.unit)  # Ceph allows three starts in 30 minutes.
        if daemon.pid_file:
            system.kill(int(system.read(daemon.pid_file)))  # watchfrr starts it again.
            return
        system.run("systemctl", "kill", "--kill-who=main", "--signal=KILL", daemon.unit)
        system.sleep(1)
        system.run("systemctl", "start", "--no-block", daemon.unit)  # Some units do not restart by themselves.


def failed_units(system: System) -> Reading:
    """Report the services that have failed, or that systemd keeps restarting, unless they are no longer wanted."""
    listing = ("systemctl", "list-units", "--state=failed,auto-restart,start-post", "--plain", "--no-legend", "--full")
    rows = map(str.split, system.run(*listing, *(f"{name}.service" for name in UNITS)).splitlines())
    failed = [unit for unit, load, _, state, *_ in rows if load == "loaded" and _has_failed(system, unit, state)]
    if "ovsdb-server.service" in failed and not system.path("/usr/sbin/ovs-vswitchd").exists():
        failed[failed.index("ovsdb-server.service")] = "ovs-vswitchd.service"  # Its start asks for that one's version.
    names = {unit: unit.removesuffix(".service") for unit in failed}
    if dead := dead_routing_daemons(system):
        names["frr.service"] = dead[0]
    return Reading([Fault(FAILED, name, f"{name} has failed", {"unit": unit}) for unit, name in names.items()])


def _has_failed(system: System, unit: str, state: str) -> bool:
    if state == "start-post":  # Incus' unit stays in this state although its daemon has exited.
        return system.run("systemctl", "show", "--value", "-p", "MainPID", unit).strip() == "0"
    if unit.startswith("ceph-osd@"):  # If its program has run, `doctor` examines its disk instead.
        return system.run("systemctl", "show", "--value", "-p", "ExecMainStatus", unit).strip() in _NOT_EXECUTED
    return not _is_retired(system, unit)


def _is_retired(system: System, unit: str) -> bool:
    return unit.startswith("ceph-") and system.run("systemctl", "is-enabled", unit, check=False).strip() == "disabled"
