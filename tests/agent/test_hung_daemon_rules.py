"""Each rule that decides whether a silent daemon is killed, and how."""

import pytest

from meshctl.agent.observer import daemons, record, serving, system_disk
from meshctl.agent.observer.daemons import PERIOD, REPORT, RESTART, RESTARTS, STARTUP, DaemonProbe
from meshctl.agent.observer.questions import Daemon
from meshctl.agent.observer.record import Fault, ObserverRecord
from tests.fakes.system import SimulatedSystem

PID_FILE = "/run/frr/ospfd.pid"


def stay_silent():
    raise TimeoutError


class Host(SimulatedSystem):
    """A host with one silent daemon, whose unit has the main process 77. That process listens on `ports`."""

    state, age, is_releasing, ports, greeting_error = "active", 2 * STARTUP, False, (), None

    def __init__(self, root):
        super().__init__(root)
        self.kills, self.greetings, self.maps = [], [], {}
        self.path(record.DIRECTORY).mkdir(parents=True)
        self.probe = DaemonProbe(self, "node1")
        self.daemon = Daemon("chrony", "chrony.service", stay_silent)

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)

    def kill(self, pid):
        self.kills.append(pid)

    def run(self, *argv, check=True):
        if argv[0] == "pgrep":
            assert self.is_releasing or not check, "pgrep fails if it finds nothing"
            return "5" if self.is_releasing else ""
        if argv[0] == "ss":
            return "\n".join(f'LISTEN 0 512 10.0.0.1:{port} *:* users:(("d",pid=77,fd=3))' for port in self.ports)
        if "kill" in argv:
            self.kills.append(argv[-1])
        began = round((self.now - self.age) * 1e6)
        return "77" if "MainPID" in argv else f"ActiveState={self.state}\nInactiveExitTimestampMonotonic={began}"

    def greet(self, _target, request):
        self.greetings.append(request)
        if self.greeting_error:
            raise self.greeting_error

    def ceph(self, _command):
        return [self.maps]

    def evidence_after(self, questions):
        for _ in range(questions):
            faults = self.probe.read().faults
        return "".join(fault.evidence for fault in faults)


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = Host(tmp_path)
    monkeypatch.setattr(daemons, "running_daemons", lambda *_: [host.daemon])
    return host


def test_a_daemon_is_reported_after_two_questions_and_killed_after_four(host):
    assert (host.evidence_after(REPORT - 1), host.evidence_after(1)) == ("", "chrony runs, but does not answer")
    host.evidence_after(RESTART - REPORT - 1)
    assert host.kills == []
    host.evidence_after(1)
    assert host.kills == ["chrony.service"]


@pytest.mark.parametrize(
    ("state", "age", "is_killed"),
    [("active", STARTUP, False), ("active", STARTUP + 0.5, True), ("deactivating", 2 * STARTUP, False)],
)
def test_a_daemon_that_starts_or_stops_is_not_killed(host, state, age, is_killed):
    host.state, host.age = state, age
    host.evidence_after(RESTART)
    assert bool(host.kills) is is_killed


def test_a_daemon_that_started_with_the_host_and_has_never_answered_is_not_killed(host):
    host.now, host.age = 100.5, 100
    assert host.evidence_after(RESTART) == ""


@pytest.fixture
def routing(host):
    host.daemon = Daemon("ospfd", "frr.service", stay_silent, PID_FILE)
    host.write(PID_FILE, "88\n")
    return host


def test_a_routing_daemon_is_killed_earlier_and_without_the_others_of_its_unit(routing):
    routing.evidence_after(REPORT)
    assert routing.kills == [88]


def test_a_routing_daemon_is_judged_by_its_own_process(routing):
    routing.write("/proc/88/stat", "88 (ospfd) D 1")
    assert "it waits in the kernel" in routing.evidence_after(REPORT)
    routing.path(PID_FILE).unlink()
    assert (routing.probe._pid(routing.daemon), routing.kills) == (0, [])


def test_a_daemon_is_not_killed_while_the_system_disk_is_full(host):
    ObserverRecord(host.now, [Fault(system_disk.FULL, "", "")]).publish(host)
    assert ("without the system disk" in host.evidence_after(RESTART), host.kills) == (True, [])


@pytest.mark.parametrize(("name", "is_releasing"), [("chrony", True), ("incus", False)])
def test_only_incus_is_spared_and_only_while_healing_has_frozen_it(host, name, is_releasing):
    host.daemon, host.is_releasing = Daemon(name, f"{name}.service", stay_silent), is_releasing
    host.evidence_after(RESTART)
    assert host.kills == [f"{name}.service"]


def test_a_restart_counts_for_exactly_an_hour(host):
    for _ in range(RESTARTS):
        host.now = 1e6
        host.evidence_after(RESTART)
    host.now = 1e6 + PERIOD
    host.evidence_after(RESTART)
    assert len(host.kills) == RESTARTS + 1


def test_a_daemon_that_is_not_of_ceph_is_killed_although_its_port_answers(host):
    host.ports = [323]
    host.evidence_after(RESTART)
    assert host.kills == ["chrony.service"]


@pytest.fixture
def osd(host):
    host.daemon = Daemon("ceph-osd@0", "ceph-osd@0.service", stay_silent)
    return host


def test_a_ceph_daemon_that_serves_nobody_is_not_killed_during_a_run_of_meshctl(osd):
    osd.locked = True
    assert ("a run of meshctl" in osd.evidence_after(RESTART), osd.kills) == (True, [])


def test_a_ceph_daemon_is_asked_on_the_network_only_when_its_restart_is_due(osd):
    osd.ports, osd.maps = [6800], {"osds": []}
    osd.evidence_after(RESTART - 1)
    assert osd.greetings == []
    osd.evidence_after(1)
    assert (osd.greetings, osd.kills) == ([b""], ["ceph-osd@0.service"])


def test_a_ceph_daemon_without_a_port_serves_nobody(host):
    assert serving.why_still_needed(host, "ceph-radosgw@rgw.node1", 77) == ""


def test_a_gateway_is_sent_a_request_and_still_serves_if_it_expects_tls(host):
    host.ports, host.greeting_error = [7480], ConnectionResetError()
    assert serving.why_still_needed(host, "ceph-radosgw@rgw.node1", 77) == "it still serves its clients"
    assert host.greetings == [b"OPTIONS * HTTP/1.0\r\n\r\n"]


def test_a_metadata_server_that_ceph_calls_laggy_serves_nobody(host):
    server = {"name": "node1", "laggy_since": "noon"}
    host.ports, host.maps = [6800], {"filesystems": [{"mdsmap": {"info": {"gid_1": server}}}]}
    assert serving.why_still_needed(host, "ceph-mds@node1", 77) == ""
