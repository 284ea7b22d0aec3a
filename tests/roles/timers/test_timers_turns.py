"""Who does what in a window, and what is kept of it."""

import json
from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from meshctl.agent.system import System
from meshctl.operations.scheduled.jobs import BusyError, Jobs
from meshctl.operations.scheduled.runner import arm, attempt_job
from meshctl.roles.timers import files
from meshctl.roles.timers.record import records
from meshctl.roles.timers.status import findings
from meshctl.topology.timers import BackupTimer, RebootTimer
from tests.roles import golden

SUNDAY = datetime.fromisoformat("2027-01-03 23:40")
HOUR, WEEK = timedelta(hours=1), timedelta(days=7)
WEEKLY = replace(golden.topology("triangle"), reboot=RebootTimer(window="23:30-02:00"))
FAILED = {"ok": False, "problems": [{"host": "node2", "what": "no"}], "remaining": ["node2", "node3"]}


class World(System):
    def __init__(self, topology=WEEKLY, **answers):
        super().__init__(1)
        self.topology, self.answers = topology, answers
        self.keys, self.evacuated, self.asked, self.locked = {}, [], [], False

    def ceph(self, command):
        self.keys |= {command["key"]: command["val"]} if "val" in command else {}
        return [self.keys]

    def incus(self, _method, _path, seconds):
        return [{"server_name": name, "status": "Evacuated"} for name in self.evacuated]

    def command(self, job):
        name = job.command
        self.asked += [",".join(node.name for node in job.operation.operation.nodes)] if name == "reboot" else []
        return self.answers.get(name, {"ok": True, "remaining": []})

    def jobs(self, host):
        return Jobs(self.topology, host, self, self.command, lambda: self.locked)

    def turns(self, now, *hosts, name="reboot"):
        for host in hosts:
            attempt_job(self.jobs(f"node{host}"), name, now)
        return [one.evidence for one in findings(name, records(json.dumps(self.keys))[name], now.timestamp())]


def test_each_host_is_rebooted_once_a_window_and_never_by_itself():
    world = World()
    assert not world.turns(SUNDAY, 1, 1) + world.turns(SUNDAY + HOUR, 2, 3, 1) + world.turns(SUNDAY + 24 * HOUR, 1)
    assert world.asked == ["node2,node3", "node1"]
    world.turns(SUNDAY + WEEK, 3)
    assert world.asked[2:] == ["node1,node2"]
    assert world.turns(SUNDAY + WEEK + 3 * HOUR, 1) == [
        "the last scheduled reboot job did not finish within its time window"
    ]


def test_a_timer_that_never_ran_is_missed():
    world = World()
    arm(world.jobs("node1"), "reboot", SUNDAY - HOUR)
    assert (len(world.turns(SUNDAY)), len(world.turns(SUNDAY + 3 * HOUR))) == (0, 1)


def test_a_host_that_its_owner_has_evacuated_stays_so():
    world = World()
    world.evacuated = ["node3"]
    assert "node3 is evacuated" in world.turns(SUNDAY, 1)[0]
    assert not world.asked
    world.evacuated = []
    assert not world.turns(SUNDAY, 2, 3)


def test_no_lock_is_taken_while_a_gate_fails_and_another_run_is_no_failure():
    world = World(verify=FAILED)
    world.locked = True
    with pytest.raises(BusyError):
        world.turns(SUNDAY, 1)
    assert not world.turns(SUNDAY)
    world.locked = False
    assert (world.turns(SUNDAY, 1), world.asked) == (["reboot: node2: no"], [])


@pytest.mark.parametrize(("changed", "tries"), [(0, 2), (1, 1)])
def test_only_what_failed_before_a_change_is_tried_again(changed, tries):
    world = World(reboot=FAILED | {"steps": [{"id": "incus.drain@node2", "changed": changed}]})
    assert (world.turns(SUNDAY, 1, 1), len(world.asked)) == (["reboot: node2: no"], tries)


@pytest.mark.parametrize("folder", ["/var/lib", "/run/no-such-folder"])
def test_no_backup_fills_the_hosts_own_disk(folder):
    world = World(replace(WEEKLY, backup=BackupTimer(to=folder)))
    assert f"mounted at {folder}" in world.turns(SUNDAY + 3 * HOUR, 1, name="backup")[0]
    assert not world.asked


def test_systemd_wakes_the_hosts_in_turn():
    timer = files.render_files(WEEKLY, WEEKLY.nodes[1])[f"/etc/systemd/system/{files.TIMER}"]
    assert b"OnCalendar=0,1,23:2/6\n" in timer.content
