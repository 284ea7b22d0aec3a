"""The guard restarts an instance after a crash, a limited number of times, and after no other stop."""

import json
import signal
from concurrent.futures import Future

import pytest

from meshctl.agent.guard import exits
from meshctl.agent.guard.events import announced_stop
from meshctl.agent.guard.restarts import Restarts
from meshctl.agent.instances import crashes, marks, moving
from tests.fakes.incus_daemons import IncusDaemons

DISCONNECTED = 'msg="Instance stopped" instance=vm instanceType=virtual-machine project=default reason=disconnect'
ROOT = {"username": "root", "protocol": "unix"}


class Host(IncusDaemons):
    """node3 with its guard. The starts of the instances in `hanging` never finish."""

    journal, systemd, operations, hanging = "", "running", (), ()

    def start_guard(self, *, name="node3", enabled=True):
        self.guard = Restarts(self, name, self.exits, self, enabled=enabled)

    def submit(self, start, instance):
        future = Future()
        if instance.name not in self.hanging:
            future.set_result(start(instance))
        return future

    def run(self, *argv, **_options):
        return {"journalctl": self.journal, "systemctl": self.systemd}[argv[0]]

    def incus(self, method, path, body=None, seconds=0):
        if path.startswith("/1.0/operations"):
            return {"running": self.operations}
        answer = super().incus(method, path, body, seconds)
        self.date_start(path.split("/")[3])
        return answer

    def date_start(self, name):
        self.sql(f"UPDATE instances SET last_use_date = datetime({self.now}, 'unixepoch') WHERE name = '{name}'")  # noqa: S608

    def end(self, name="web", status=signal.SIGKILL, action="shutdown", requestor=None, location="node3"):
        """End an instance as LXC and Incus report it."""
        self.configure(name, {marks.POWER: "STOPPED"})
        messages = (exits.MESSAGE.pack(exits.EXIT_CODE, name.encode(), status), exits.MESSAGE.pack(0, name.encode(), 3))
        self.path(exits.FIFO).write_bytes(b"".join(messages))
        details = {"action": f"instance-{action}", "source": f"/1.0/instances/{name}", "requestor": requestor}
        event = json.dumps({"metadata": details, "location": location, "timestamp": ""})
        self.guard.note_stop(announced_stop(event, self.now))

    def watch(self, seconds=200):
        """Run the guard, and return the starts of that time."""
        self.done = []
        for _ in range(seconds):
            self.sleep(1)
            self.guard.check()
        return self.done

    def states(self):
        marked = (one for one in moving.read_inventory(self).instances if marks.CRASHES in one.config)
        return {one.name: one.config[marks.CRASHES].split()[0] for one in marked}


@pytest.fixture
def host(tmp_path):
    host = Host(tmp_path)
    host.add("stray", "node1")
    host.add("vm", "node3", vm=True)
    with exits.listening(host) as host.exits:
        host.start_guard()
        yield host


@pytest.mark.parametrize(("status", "cause"), [(9, "was killed by signal 9"), (255 << 8, "exited with status 255")])
def test_a_crashed_container_restarts_and_is_reported_for_an_hour(host, caplog, status, cause):
    host.end(status=status)
    assert (host.watch(3), host.states()) == (["start web"], {"web": "closed"})
    assert caplog.messages == [f"instance web crashed: its init {cause}", "instance web was restarted after its crash"]
    host.sleep(crashes.WINDOW)
    assert (host.watch(), host.states()) == ([], {})


@pytest.mark.parametrize(
    "stop",
    [{"status": signal.SIGINT}, {"status": 0}, {"action": "stopped"}, {"requestor": ROOT}, {"location": "node1"}],
)
def test_other_stops_are_no_crashes(host, stop):
    host.end(**stop)
    assert (host.watch(), host.states()) == ([], {})


@pytest.mark.parametrize("config", [{marks.POWER: "RUNNING"}, {marks.START: marks.PENDING}])
def test_a_stop_for_maintenance_is_no_crash(host, config):
    host.end()
    host.configure("web", config)
    assert (host.watch(), host.states()) == ([], {})


def test_a_killed_copy_of_another_members_instance_is_no_crash(host):
    host.end("stray")
    assert (host.watch(), host.states()) == ([], {})


@pytest.mark.parametrize("journal", [DISCONNECTED, "", DISCONNECTED.replace("=default", "=shop")])
def test_a_virtual_machine_restarts_only_if_incus_has_lost_its_qemu(host, journal):
    host.journal = journal
    host.end("vm")
    assert host.watch() == ["start vm"] * (journal == DISCONNECTED)


def test_the_limit_outlasts_the_guard_and_a_manual_start_resets_it(host):
    for delay in crashes.DELAYS:
        host.end()
        assert (host.watch(delay), host.watch(20)) == ([], ["start web"])
        host.start_guard()
    host.end()
    host.watch()
    host.sleep(crashes.WINDOW)
    assert (host.watch(), host.states()) == ([], {"web": "given-up"})
    host.date_start("web")
    assert (host.watch(), host.states()) == ([], {})


def test_failed_starts_count_towards_the_limit(host, caplog):
    host.failing = {"start web"}
    host.end()
    assert (host.watch(), host.states()) == ([], {"web": "given-up"})
    assert caplog.text.count("failed to restart") == 3


def test_a_hanging_start_delays_no_other(host):
    host.hanging = {"db"}
    host.end("db")
    host.end("web")
    assert host.watch(3) == ["start web"]


MOVE = {"status": "Running", "description": moving.MIGRATING, "resources": {"instances": ["/1.0/instances/web"]}}


@pytest.mark.parametrize(
    ("obstacle", "value"),
    [("reserving", ["host node3"]), ("reserving", ["instance web"]), ("systemd", "stopping"), ("operations", [MOVE])],
)
def test_a_restart_is_postponed_but_not_forgotten(host, obstacle, value):
    setattr(host, obstacle, value)
    host.end()
    assert (host.watch(), host.states()) == ([], {"web": "waiting"})
    delattr(host, obstacle)
    host.start_guard()
    assert host.watch() == ["start web"]


def test_a_restart_moves_with_its_instance_from_an_evacuated_member(host):
    host.sql("UPDATE nodes SET state = 2 WHERE name = 'node3'")
    host.end()
    assert host.watch() == []
    host.sql("UPDATE instances SET node_id = 1")
    host.start_guard(name="node1")
    assert host.watch() == ["start web"]


@pytest.mark.parametrize("seconds", [1, 30])
def test_an_instance_that_was_started_and_stopped_meanwhile_stays_off(host, seconds):
    host.locked = True
    host.end()
    host.watch(seconds)
    host.date_start("web")
    host.locked = False
    assert host.watch() == []


def test_an_instance_that_is_stopped_directly_after_its_restart_stays_off(host):
    host.end()
    assert host.watch(2) == ["start web"]
    host.configure("web", {marks.POWER: "STOPPED"})
    host.watch(2)
    host.end(requestor=ROOT)
    assert (host.watch(), host.states()) == ([], {"web": "closed"})


def test_a_crash_is_remembered_while_the_database_is_unavailable(host):
    host.end()
    host.sleep(5)
    host.failing = {"sql"}
    with pytest.raises(OSError, match="sql"):
        host.watch()
    host.failing = set()
    assert host.watch() == ["start web"]


@pytest.mark.parametrize(("enabled", "config"), [(False, {}), (True, {"boot.autorestart": "false"})])
def test_an_exempt_instance_is_only_reported(host, enabled, config):
    host.start_guard(enabled=enabled)
    host.configure("web", config)
    host.end()
    assert (host.watch(), host.states()) == ([], {"web": "closed"})


@pytest.mark.parametrize("value", ["waiting 99 0 1", "waiting", "waiting 1 0 x"])
def test_a_copied_or_malformed_record_starts_nothing(host, value):
    host.configure("web", {marks.POWER: "STOPPED", marks.CRASHES: value})
    assert (host.watch(), host.states()) == ([], {})


def test_a_run_that_changes_another_host_postpones_no_restart(host):
    host.reserving = ["host node1"]
    host.end()
    assert host.watch() == ["start web"]
