"""The examiners take turns, pause for runs, and publish what `doctor` finds."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import asynccontextmanager

import pytest

from meshctl.agent import examination
from meshctl.condition.alerts import ExaminedAlert
from meshctl.condition.published import Published
from meshctl.errors import ConnectError, ConnectionLost
from meshctl.host.fake import FakeHost
from meshctl.operations.scheduled.examiner import turns
from meshctl.operations.scheduled.examiner.connections import _GUARD, INCUS_IS_STARTED, Connections
from meshctl.operations.scheduled.examiner.examining import Examiner
from meshctl.operations.scheduled.examiner.lan_ports import dead_lan_ports
from meshctl.operations.scheduled.examiner.loop import CALM, Loop, Outcome
from meshctl.operations.scheduled.examiner.previous import previous_alerts
from meshctl.operations.scheduled.examiner.settings import Settings
from meshctl.operations.scheduled.examiner.signals import Signals
from meshctl.operations.scheduled.examiner.turns import EVERY, SOON, Turns
from meshctl.state import StateFolder
from tests.clusters import NOWHERE, cluster_of
from tests.fakes.system import SimulatedSystem
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NAMES = ["node1", "node2", "node3"]


class SimulatedExaminer:
    """One host's loop, whose examinations take three seconds and reach the hosts that it `sees`."""

    def __init__(self, name, directory, everyone):
        self.name, self.system, self._everyone = name, SimulatedSystem(directory / name), everyone
        self.system.path(examination.DIRECTORY).mkdir(parents=True)
        self.sees, self.signals, self.failure, self.ends = set(NAMES), Signals(), None, []
        self.finds_changes, self.reserved_hosts = False, []
        self.turns = Turns(self.system, name, NAMES, len(NAMES))
        self.loop = Loop(self.system, Settings(name, NAMES, NAMES, 1), self.turns, self._examine, self._ask)

    async def _ask(self, _exporters, _seconds):
        return self.signals

    async def _examine(self, reserved_hosts):
        self.reserved_hosts = reserved_hosts
        end = self.system.now + 3
        while self.system.now < end:
            await asyncio.sleep(0)
        if self.failure:
            raise self.failure
        majority = len(self.sees) > 1
        for name in self.sees:
            file = self._everyone[name].system.path(examination.FILE)
            file.write_text(json.dumps({"examiner": self.name, "majority": majority}))
            os.utime(file, (end, end))
        self.ends.append(end)
        return Outcome(majority, has_changed=self.finds_changes)


@pytest.fixture
def hosts(tmp_path):
    everyone = {}
    everyone.update({name: SimulatedExaminer(name, tmp_path, everyone) for name in NAMES})
    return everyone


async def examinations(hosts, seconds, off=()):
    """Let time pass, and return the number of examinations that each host has finished meanwhile."""
    before = [len(host.ends) for host in hosts.values()]
    for _ in range(seconds):
        for host in hosts.values():
            host.system.sleep(1)
            if host.name not in off and host.turns.is_mine():
                await host.loop.step()
        await asyncio.sleep(0)
        await asyncio.sleep(0)
    return [len(host.ends) - count for host, count in zip(hosts.values(), before, strict=True)]


async def test_one_host_examines_each_minute_and_the_next_takes_over(hosts):
    assert await examinations(hosts, 300) == [5, 0, 0]
    assert await examinations(hosts, 300, off=["node1"]) == [0, 4, 0]
    assert hosts["node2"].ends[0] - hosts["node1"].ends[-1] < 110
    assert await examinations(hosts, 300) == [5, 0, 0]


async def test_a_host_whose_examinations_fail_is_replaced_and_logs_the_error_once(hosts, caplog):
    hosts["node1"].failure = KeyError("a bug in a role")
    assert await examinations(hosts, 300) == [0, 5, 0]
    hosts["node2"].failure = hosts["node3"].failure = hosts["node1"].failure
    await examinations(hosts, 600)
    assert caplog.messages.count("the examination failed") == 3


async def test_both_sides_of_a_partition_examine_until_it_ends(hosts):
    await examinations(hosts, 100)
    hosts["node1"].sees, hosts["node2"].sees = {"node1"}, {"node2", "node3"}
    assert [count > 0 for count in await examinations(hosts, 300)] == [True, True, False]
    hosts["node1"].sees = hosts["node2"].sees = set(NAMES)
    await examinations(hosts, 130)
    assert sorted(await examinations(hosts, 315)) == [0, 0, 5]


async def test_a_host_that_reaches_no_majority_yields_to_one_that_does(hosts):
    hosts["node1"].sees = {"node1"}
    await examinations(hosts, 100)
    assert await examinations(hosts, 315) == [0, 5, 0]


async def test_a_run_ends_an_examination_and_no_other_host_takes_over(hosts):
    assert await examinations(hosts, turns.GRACE + 1) == [0, 0, 0]
    for host in hosts.values():
        host.system.locked = True
    assert await examinations(hosts, 600) == [0, 0, 0]
    for host in hosts.values():
        host.system.locked = False
    assert await examinations(hosts, CALM) == [0, 0, 0]
    assert await examinations(hosts, EVERY) == [1, 0, 0]


@pytest.mark.parametrize("reservations", [["cluster"], ["cables"], [f"host {name}" for name in NAMES]])
async def test_a_run_on_all_hosts_pauses_examinations_even_if_only_other_hosts_know_of_it(hosts, reservations):
    assert await examinations(hosts, 30) == [1, 0, 0]
    hosts["node1"].signals = Signals(frozenset(reservations))
    assert await examinations(hosts, 80) == [0, 0, 0]


async def test_examinations_go_on_while_a_run_changes_one_host_even_without_that_host(hosts):
    for host in hosts.values():
        host.system.reserving = ["host node1", "instance web"]
    assert await examinations(hosts, 100) == [2, 0, 0]
    assert await examinations(hosts, 120, off=["node1"]) == [0, 1, 0]
    assert hosts["node2"].reserved_hosts == ["node1"]


async def test_a_change_is_confirmed_soon_but_endless_changes_not_always(hosts):
    hosts["node1"].finds_changes = True
    count, *_ = await examinations(hosts, 600)
    first, second, *_ = hosts["node1"].ends
    assert second - first < SOON + 5
    assert count <= turns.MOST_CONFIRMATIONS + 600 // EVERY


async def test_a_changed_record_is_examined_soon_but_one_that_flaps_not_always(hosts):
    await examinations(hosts, 30)
    counts = []
    for number in range(30):
        hosts["node1"].signals = Signals(states=(number,))
        counts.append((await examinations(hosts, 20))[0])
    assert counts[0] == 1
    assert sum(counts) <= turns.MOST_EARLY + 600 // EVERY


def test_a_waiting_examiner_does_not_load_the_roles():
    code = "import sys, meshctl.operations.scheduled.examiner.__main__; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert not {"pydantic", "asyncssh", "meshctl.roles"} & set(loaded)


class Logins:
    """Hosts on which every command fails, unless a test has another answer for it."""

    def __init__(self):
        self.hosts = {name: FakeHost(name).on("*", status=1).on("ping *").on("test -L *") for name in NAMES}
        self.off, self.opened, self.closed = set(), 0, 0

    @asynccontextmanager
    async def connect(self):
        self.opened += 1
        reached = {name: host for name, host in self.hosts.items() if name not in self.off}
        yield reached, [ConnectError(name, "it is off") for name in self.off]
        self.closed += 1


async def test_connections_stay_open_until_one_is_lost():
    def lose():
        raise ConnectionLost("node3", "the connection went away")

    logins = Logins()
    connections = Connections(logins.connect)
    assert [list(await connections.read_only_hosts()) for _ in range(2)] == [NAMES, NAMES]
    assert logins.opened == 1
    logins.hosts["node3"].on("test -L *", then=lose)
    logins.off = {"node3"}
    assert (list(await connections.read_only_hosts()), list(connections.errors)) == (NAMES[:2], ["node3"])
    logins.hosts["node3"].on("test -L *")
    logins.off = set()
    assert (list(await connections.read_only_hosts()), connections.errors, logins.closed) == (NAMES, {}, 2)


async def test_a_login_is_tested_again_only_until_it_succeeds():
    logins = Logins()
    connections = Connections(logins.connect)
    for status in (1, 0, 0, 0):
        logins.hosts["node1"].on("ssh *", status=status)
        assert (await (await connections.read_only_hosts())["node1"].query(["ssh", "node2"], ok=None)).status == status
    assert logins.hosts["node1"].queried.count("ssh node2") == 2


async def test_no_query_can_start_an_incus_that_was_stopped():
    logins = Logins()
    logins.hosts["node2"].on(" ".join(INCUS_IS_STARTED), status=1)
    for host in (await Connections(logins.connect).read_only_hosts()).values():
        await host.query(["incus", "list"], ok=None)
    assert ["INCUS_SOCKET=" in host.queried[-1] for host in logins.hosts.values()] == [False, True, False]


async def test_each_query_to_a_host_that_a_run_changes_checks_whether_incus_is_stopped():
    logins = Logins()
    for host in (await Connections(logins.connect).read_only_hosts(["node3"])).values():
        await host.query(["incus", "list"], ok=None)
    assert ["INCUS_SOCKET=" in host.queried[-1] for host in logins.hosts.values()] == [False, False, True]


@pytest.mark.parametrize("is_started", [True, False])
def test_that_check_hides_only_the_socket_of_a_stopped_incus(is_started, tmp_path):
    if is_started:
        (tmp_path / "invocation:incus.service").symlink_to("id")
    guard = [word.replace("/run/systemd/units", str(tmp_path)) for word in _GUARD]
    assert ("INCUS_SOCKET=" in subprocess.check_output([*guard, "env"], text=True)) != is_started


async def test_a_host_that_has_just_booted_continues_the_alerts_of_another(tmp_path, caplog):
    alert = ExaminedAlert(name="paused-ceph", labels={}, layer="ceph_health", evidence="E", fix="F", sightings=2)
    other = FakeHost("node2").on("cat *", json.dumps({"alerts": [alert.model_dump()]}))
    system, hosts = SimulatedSystem(tmp_path), [FakeHost("node1").on("cat *", status=1), other]
    assert await previous_alerts(system, hosts) == (alert,)
    system.path(examination.DIRECTORY).mkdir(parents=True)
    system.path(examination.FILE).write_text('{"alerts": "of another release"}')
    assert await previous_alerts(system, hosts) == ()
    assert "ignoring the previous result" in caplog.text


@pytest.mark.parametrize(
    ("failing", "dead"),
    [
        ([], {}),
        (["node1", "node2"], {"node2": "node1"}),
        (["node3", "node1"], {"node1": "node3"}),
        (NAMES, {}),
        (["node2"], {}),
    ],
)
async def test_a_lan_port_is_dead_if_only_the_pings_to_and_from_its_host_are_lost(failing, dead):
    hosts = [FakeHost(name).on("ping *", status=int(name in failing)) for name in NAMES]
    assert await dead_lan_ports(cluster_of(TRIANGLE, hosts)) == dead


async def test_an_examination_changes_nothing_but_the_result_on_each_host(tmp_path):
    logins, system = Logins(), SimulatedSystem(tmp_path)
    logins.off = {"node3"}
    examiner = Examiner(system, "node1", TRIANGLE, StateFolder(NOWHERE), Connections(logins.connect))
    assert [await examiner.examine_and_publish() for _ in range(2)] == [Outcome(True, True), Outcome(True, False)]
    content = system.path(examination.FILE).read_bytes()
    published = Published.model_validate_json(content)
    assert (published.examiner, published.verdict, list(published.unreachable)) == ("node1", "broken", ["node3"])
    assert "node3 is down" in published.page(TRIANGLE)
    assert logins.hosts["node2"].stdins[-1] == content
    assert [(len(host.ran), host.written) for host in logins.hosts.values()] == [(0, []), (2, []), (0, [])]
