"""Each rule that decides whether a silent daemon is killed, and how."""

import pytest

from meshctl.agent.observer import record, serving, system_disk
from meshctl.agent.observer.daemons import REPORT, RESTART, RESTARTS, STARTUP, DaemonProbe
from meshctl.agent.observer.questions import running_daemons
from meshctl.agent.observer.record import Fault, ObserverRecord
from tests.fakes.system import SimulatedSystem

PID_FILE = "/run/frr/ospfd.pid"
CEPH_UNITS = ("ceph-osd@0", "ceph-mon@node1", "ceph-mgr@node1", "ceph-mds@node1")


class Host(SimulatedSystem):
    """A host with one silent daemon, whose unit has the main process 77. That process listens on `ports`.

    `maps` has the answer of the monitors to any query, or None without a quorum.
    """

    state, is_silent, is_releasing, ports, greeting_error, maps = "active", True, False, (), None, None

    def __init__(self, root):
        super().__init__(root)
        self.kills, self.greetings, self.began = [], [], self.now - 2 * STARTUP
        self.path(record.DIRECTORY).mkdir(parents=True)
        self.probe = DaemonProbe(self, "node1")

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)

    def start(self, unit):
        self.write(f"/run/systemd/units/invocation:{unit}.service", "")

    def kill(self, pid):
        self.kills.append(pid)

    def run(self, *argv, check=True, seconds=60):
        if argv[0] == "chronyc":
            return self._ask_daemon()
        if argv[0] == "pgrep":
            assert self.is_releasing or not check, "pgrep fails if it finds nothing"
            return "5" if self.is_releasing else ""
        if argv[0] == "ss":
            listeners = {22: 7} | dict.fromkeys(self.ports, 77)
            rows = (f'LISTEN 0 512 10.0.0.1:{port} *:* users:(("d",pid={pid},fd=3))' for port, pid in listeners.items())
            return "\n".join(rows)
        if "kill" in argv:
            self.kills.append(argv[-1])
        began = round(self.began * 1e6)
        return "77" if "MainPID" in argv else f"ActiveState={self.state}\nInactiveExitTimestampMonotonic={began}"

    def _ask_daemon(self):
        if self.is_silent:
            raise TimeoutError
        return ""

    def frr(self, _daemon, _command):
        return self._ask_daemon()

    def greet(self, target, request):
        if isinstance(target, str):  # The target is the path of a Unix socket.
            self._ask_daemon()
            return
        assert target == ("10.0.0.1", min(self.ports))
        self.greetings.append(request)
        if self.greeting_error:
            raise self.greeting_error

    def ceph(self, _command):
        if self.maps is None:
            raise TimeoutError
        return [self.maps]

    def evidence_after(self, questions):
        for _ in range(questions):
            faults = self.probe.read().faults
        return "".join(fault.evidence for fault in faults)


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize("unit", ["chrony", "incus"])
def test_a_daemon_is_reported_after_two_questions_and_killed_after_four(host, unit):
    host.start(unit)
    assert (host.evidence_after(1), host.evidence_after(1)) == ("", f"{unit} runs, but does not answer")
    assert (host.evidence_after(1), host.kills) == (f"{unit} runs, but does not answer", [])
    host.evidence_after(1)
    assert host.kills == [f"{unit}.service"]


@pytest.mark.parametrize(
    ("state", "age", "is_killed"),
    [("active", STARTUP, False), ("active", STARTUP + 0.5, True), ("deactivating", 2 * STARTUP, False)],
)
def test_a_daemon_that_starts_or_stops_is_not_killed(host, state, age, is_killed):
    host.start("chrony")
    host.state, host.began = state, host.now - age
    host.evidence_after(RESTART)
    assert bool(host.kills) is is_killed


def test_a_daemon_that_started_with_the_host_is_killed_only_after_it_has_answered(host):
    host.start("incus")
    host.now, host.began = 240.5, 0.5
    assert (host.evidence_after(30), host.kills) == ("", [])
    host.is_silent = False
    host.evidence_after(1)
    host.is_silent = True
    host.evidence_after(RESTART)
    assert host.kills == ["incus.service"]


@pytest.fixture
def routing(host):
    host.start("frr")
    host.write("/run/frr/ospfd.vty", "")
    host.write(PID_FILE, "88\n")
    return host


def test_a_routing_daemon_is_killed_earlier_and_without_the_others_of_its_unit(routing):
    routing.evidence_after(REPORT)
    assert routing.kills == [88]


def test_a_routing_daemon_is_judged_by_its_own_process(routing):
    routing.write("/proc/88/stat", "88 (ospfd) D 1")
    assert "it waits in the kernel" in routing.evidence_after(REPORT)
    routing.path(PID_FILE).unlink()
    (daemon,) = running_daemons(routing, {})
    assert (routing.probe._pid(daemon), routing.kills) == (0, [])


@pytest.mark.parametrize("issue", [system_disk.FULL, system_disk.FAILED])
def test_a_daemon_is_not_killed_while_the_system_disk_takes_no_write(host, issue):
    host.start("chrony")
    ObserverRecord(host.now, [Fault(issue, "", "")]).publish(host)
    assert ("without the system disk" in host.evidence_after(RESTART), host.kills) == (True, [])


@pytest.mark.parametrize("reason", ["a run of meshctl", "healing", "for a disk", "in the kernel"])
def test_a_daemon_with_a_reason_to_be_silent_is_left_alone(host, reason):
    host.start("incus")
    host.locked, host.is_releasing = reason == "a run of meshctl", reason == "healing"
    pressure = 99 if reason == "for a disk" else 0
    host.write("/sys/fs/cgroup/system.slice/incus.service/io.pressure", f"some avg10={pressure}")
    host.write("/proc/77/stat", f"77 (incusd) {'D' if reason == 'in the kernel' else 'S'} 1")
    assert reason in host.evidence_after(RESTART + 1)
    assert host.kills == []


@pytest.mark.parametrize(("name", "is_releasing"), [("chrony", True), ("incus", False)])
def test_only_incus_is_spared_and_only_while_healing_has_frozen_it(host, name, is_releasing):
    host.start(name)
    host.is_releasing = is_releasing
    host.evidence_after(RESTART)
    assert host.kills == [f"{name}.service"]


def test_a_daemon_is_restarted_three_times_in_exactly_an_hour(host):
    host.start("incus")
    for _ in range(RESTARTS):
        host.now = 1e6
        host.evidence_after(RESTART)
    host.probe = DaemonProbe(host, "node1")  # The limit outlasts the observer.
    host.sleep(400)
    assert "3 times within an hour" in host.evidence_after(10)
    assert len(host.kills) == RESTARTS == 3
    host.now = 1e6 + 3600
    host.evidence_after(1)
    assert len(host.kills) == RESTARTS + 1


def test_a_daemon_that_is_not_of_ceph_is_killed_although_its_port_answers(host):
    host.start("chrony")
    host.ports = [323]
    host.evidence_after(RESTART)
    assert host.kills == ["chrony.service"]


@pytest.fixture
def osd(host):
    host.start("ceph-osd@0")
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


def ceph_maps(name, osd):
    return {
        "osds": [{"osd": 0, "up": int(osd == 0)}, {"osd": 1, "up": 1}],
        "quorum_names": [name],
        "active_name": name,
        "filesystems": [{"mdsmap": {"info": {"gid_1": {"name": name}}}}],
    }


@pytest.mark.parametrize("unit", [*CEPH_UNITS, "ceph-radosgw@rgw.node1"])
def test_a_ceph_daemon_that_runs_a_long_command_is_left_alone(host, unit):
    host.start(unit)
    host.write("/run/ceph/ceph-client.rgw.node1.77.asok", "")
    host.ports, host.maps = [6801, 6800], ceph_maps("node1", 0)
    assert "because it still serves its clients" in host.evidence_after(20)
    assert host.kills == []


@pytest.mark.parametrize("unit", CEPH_UNITS)
@pytest.mark.parametrize(
    ("maps", "frozen", "kills"),
    [(None, False, 0), (ceph_maps("node2", 1), False, 1), (ceph_maps("node1", 0), True, 1), (None, True, 1)],
    ids=["no quorum", "given up by Ceph", "frozen but listed", "frozen without a quorum"],
)
def test_a_ceph_daemon_is_restarted_only_if_it_is_known_to_serve_nobody(host, unit, maps, frozen, kills):
    host.start(unit)
    host.ports, host.maps = [6801, 6800], maps
    host.greeting_error = TimeoutError() if frozen else None
    host.evidence_after(RESTART + 1)
    assert len(host.kills) == kills


@pytest.mark.parametrize("frozen", [False, True])
def test_a_bypassed_osd_may_wait_for_its_test_write(osd, frozen):
    osd.ports, osd.maps = [6801, 6800], ceph_maps("node1", 1)
    osd.greeting_error = TimeoutError() if frozen else None
    ObserverRecord(osd.now, [Fault("disk-bypassed", "osd.0", "", {"osd": "0"})]).publish(osd)
    assert (bool(osd.evidence_after(RESTART)), len(osd.kills)) == (frozen, frozen)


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
