"""Each rule by which the guard records a crash and starts an instance, also when two events overlap."""

from concurrent.futures import Future
from types import SimpleNamespace

import pytest

from meshctl.agent import database
from meshctl.agent.guard.events import Stop
from meshctl.agent.guard.restarts import RECORDS, SETTLE, Restarts
from meshctl.agent.instances import crashes, marks, moving
from meshctl.agent.instances.crashes import CLOSED, GIVEN_UP, WAITING, WINDOW, CrashRecord
from meshctl.agent.instances.inventory import Instance, Inventory, Member
from tests.fakes.system import SimulatedSystem

STARTED = 5000
"""The time of the last start of both instances."""


class Host(SimulatedSystem):
    """node3 with the stopped containers `web` and `db`. The test ends each start through its future in `starts`."""

    def __init__(self):
        super().__init__()
        self.web, self.db = Instance(1, "web", "default", "node3"), Instance(2, "db", "default", "node3")
        self.instances, self.last_starts = [self.web, self.db], {1: STARTED, 2: STARTED}
        self.starts, self.operations, self.queries, self.writes = [], [], [], []
        exits = SimpleNamespace(read_pipe=lambda: None, crash_cause=lambda *_: "its init was killed")
        self.guard = Restarts(self, "node3", exits, self, enabled=True)

    def read_inventory(self):
        self.queries.append("inventory")
        return Inventory(self.instances, {"node3": Member("node3")})

    def sql(self, statement):
        if statement == database.LAST_STARTS:
            return [list(self.last_starts.items())]
        if statement == database.crash_records("node3"):
            self.queries.append("records")
            return [[one.id for one in self.instances if marks.CRASHES in one.config]]
        self.writes.append(statement)
        for one in self.instances:
            if statement == database.unset_keys(one.id, marks.CRASHES):
                one.config.pop(marks.CRASHES, None)
        return [[]]

    def incus(self, _method, _path, seconds):
        return {"all": self.operations}

    def run(self, *_argv, check=True):
        if check:
            raise OSError("systemctl fails unless the state is running")
        return "degraded"

    def submit(self, _start, _instance):
        self.starts.append(Future())
        return self.starts[-1]

    def stop(self, name="web", *, requested=False):
        self.guard.note_stop(Stop("default", name, "node3", requested, self.now))

    def check_after(self, seconds):
        self.sleep(seconds)
        self.guard.check()

    def record(self, state, *, last_start=STARTED, age=0):
        self.web.config[marks.CRASHES] = str(CrashRecord(state, 1, last_start, (int(self.now) - age,)))

    def crashes(self):
        """Return the state of the record of `web`, and its number of crashes."""
        record = crashes.record_of(self.web)
        return record and (record.state, len(record.times))


@pytest.fixture
def host(monkeypatch):
    monkeypatch.setattr(moving, "read_inventory", Host.read_inventory)
    return Host()


@pytest.fixture
def starting(host):
    """The host while the start after the first crash of `web` is running."""
    host.stop()
    host.check_after(SETTLE)
    assert (host.crashes(), len(host.starts)) == ((WAITING, 1), 1)
    return host


def test_an_idle_guard_asks_only_for_records_and_only_every_ten_seconds(host):
    for seconds in (0, RECORDS - 1, 1):
        host.check_after(seconds)
    assert host.queries == ["records", "records"]


def test_a_stop_is_examined_only_when_it_has_settled_and_other_instances_are_not_written(host):
    host.stop("db", requested=True)
    host.sleep(SETTLE - 1)
    host.stop()
    host.check_after(1)
    assert (host.crashes(), host.writes) == (None, [])
    host.check_after(SETTLE - 1)
    assert host.crashes() == (WAITING, 1)


def test_the_stop_of_an_instance_that_was_deleted_or_is_just_created_is_forgotten(host):
    del host.last_starts[1]
    host.stop()
    host.check_after(SETTLE)
    host.queries.clear()
    host.check_after(1)
    assert (host.crashes(), "inventory" in host.queries) == (None, False)


def test_an_instance_that_was_started_at_the_time_of_its_stop_has_not_run_since(host):
    host.last_starts[1] = int(host.now)
    host.stop()
    host.check_after(SETTLE)
    assert host.crashes() == (WAITING, 1)


def test_an_instance_is_not_started_while_a_new_stop_has_not_settled(host):
    host.record(WAITING)
    host.stop(requested=True)
    host.check_after(0)
    assert host.starts == []


def test_an_instance_is_started_only_once_and_its_stop_waits_for_the_end_of_the_start(starting):
    starting.check_after(RECORDS)
    starting.stop(requested=True)
    starting.check_after(SETTLE)
    assert (starting.crashes(), len(starting.starts)) == ((WAITING, 1), 1)


def test_a_crash_soon_after_the_restart_counts_once(starting, caplog):
    starting.stop()
    starting.starts[0].set_result("the guest has ended")
    starting.check_after(0)
    assert (starting.crashes(), "was restarted" in caplog.text) == ((CLOSED, 1), False)
    starting.check_after(SETTLE)
    assert starting.crashes() == (WAITING, 2)


@pytest.mark.parametrize(("error", "logged"), [("no space", "no space"), ("", "it stopped at once")])
def test_a_failed_start_and_the_stop_that_follows_it_count_once(starting, caplog, error, logged):
    starting.starts[0].set_result(error)
    starting.check_after(0)
    assert caplog.messages[-1] == f"instance web failed to restart: {logged}"
    starting.stop()
    starting.check_after(SETTLE)
    assert starting.crashes() == (WAITING, 2)


@pytest.mark.parametrize("running", [False, True])
def test_a_record_that_was_deleted_during_the_start_stays_deleted(starting, running):
    starting.web.config.clear()
    starting.web.running = running
    starting.starts[0].set_result("")
    starting.check_after(0)
    assert starting.crashes() is None


def test_a_crash_after_a_start_by_hand_is_a_new_one(host):
    host.record(WAITING, last_start=STARTED - 1)
    host.stop()
    host.check_after(SETTLE)
    assert host.crashes() == (WAITING, 2)


def test_the_last_crash_says_that_the_instance_stays_stopped(host, caplog):
    host.web.config[marks.CRASHES] = str(CrashRecord(CLOSED, 1, STARTED, (int(host.now),) * len(crashes.DELAYS)))
    host.stop()
    host.check_after(SETTLE)
    assert (caplog.messages[-1], host.starts) == ("instance web stays stopped after 3 restarts", [])


def test_an_ephemeral_instance_is_not_restarted(host):
    host.web.ephemeral = True
    host.stop()
    host.check_after(SETTLE)
    assert (host.crashes(), len(host.writes), host.starts) == ((CLOSED, 1), 1, [])


@pytest.mark.parametrize(("state", "afterwards"), [(WAITING, (CLOSED, 1)), (GIVEN_UP, None)])
def test_a_record_ends_when_the_owner_exempts_its_instance(host, state, afterwards):
    host.record(state)
    host.web.config["boot.autorestart"] = "false"
    host.check_after(0)
    assert (host.crashes(), host.starts) == (afterwards, [])


@pytest.mark.parametrize(("age", "afterwards"), [(WINDOW - 1, (CLOSED, 1)), (WINDOW, None)])
def test_a_closed_record_is_kept_for_an_hour(host, age, afterwards):
    host.record(CLOSED, age=age)
    host.check_after(0)
    assert host.crashes() == afterwards


@pytest.mark.parametrize(
    ("status", "description", "starts"),
    [("Running", "Restoring snapshot", 0), ("Success", "Restoring snapshot", 1), ("Running", "Backing up instance", 1)],
)
def test_only_a_running_operation_that_changes_the_instance_postpones_its_start(host, status, description, starts):
    resources = {"instances": ["/1.0/instances/web"]}
    host.operations = [{"status": status, "description": description, "resources": resources}]
    host.record(WAITING)
    host.check_after(0)
    assert len(host.starts) == starts


@pytest.mark.parametrize(("state", "age", "count"), [(CLOSED, WINDOW - 1, 2), (CLOSED, WINDOW, 1), (GIVEN_UP, 0, 1)])
def test_a_crash_counts_for_an_hour_unless_the_guard_has_given_up(host, state, age, count):
    host.record(state, age=age)
    assert len(crashes.record_after_crash(host.web, STARTED, int(host.now), restart=True).times) == count


@pytest.mark.parametrize(
    ("state", "running", "is_down"),
    [(WAITING, False, True), (GIVEN_UP, False, True), (GIVEN_UP, True, False), (CLOSED, False, False)],
)
def test_an_instance_is_down_until_it_runs_or_its_record_is_closed(host, state, running, is_down):
    host.record(state)
    host.web.running = running
    assert (crashes.is_down(host.web), crashes.is_down(host.db)) == (is_down, False)
