"""The runner keeps its order, its budgets and its time limits, and leaves no lab behind."""

import os
import signal
import subprocess
import sys
import time
from itertools import accumulate
from types import SimpleNamespace

import pytest

from tests.runner.schedule import budgets

pytestmark = pytest.mark.needs("git")

# This process looks like the supervisor of a lab's host, and also outlives the test. It ends with the runner.
SUPERVISOR = """\
script = f"tail --pid={os.getppid()} -f /dev/null; :"
subprocess.Popen(["sh", "-c", script, "meshctl.lab.hosts.supervisor", "own", "node1"], start_new_session=True)
"""


def running_counts(events):
    """Return the number of running files after each start and end."""
    return list(accumulate(1 if event.endswith("up") else -1 for event in events if event.endswith(("up", "down"))))


def test_two_files_run_at_once_and_one_that_needs_an_idle_machine_runs_alone(project):
    project.add("left", "wait_for('right up'); time.sleep(1)", seconds=3)
    project.add("right", "wait_for('left up'); time.sleep(1)", seconds=3)
    project.add("third", "time.sleep(1)")
    project.add("quiet", "time.sleep(1)", "alone")
    project.add("later")
    project.write("tests/results.yaml", "later: {commit: old, date: '2020-01-01 00:00:00'}")
    project.run()
    events = project.events()
    assert max(running_counts(events)) == 2
    assert events[-6:] == ["quiet up", "quiet second", "quiet down", "later up", "later second", "later down"]


def test_rotating_files_follow_the_others_and_begin_with_the_oldest_pass(project):
    for name in ("a_recent", "b_old", "c_never"):
        project.add(name, "pass", "rotating", "alone")
    project.add("d_container")
    dates = {"a_recent": "2021", "b_old": "2020", "d_container": "2022"}
    project.write("tests/results.yaml", "".join(f"{name}: {{date: '{date}'}}\n" for name, date in dates.items()))
    project.run()
    assert project.started() == ["d_container", "c_never", "b_old", "a_recent"]


def test_a_file_that_exceeds_its_budget_is_left_and_only_the_rotation_may_leave_one(project):
    project.add("short")
    project.add("five_hours", "pass", "rotating", seconds=5 * 3600)
    assert "1 passed, 0 failed, 1 left" in project.run()
    project.add("eleven_hours", seconds=11 * 3600)
    assert "1 passed, 0 failed, 2 left" in project.run(code=3)
    project.run("--hours=6", "rotating")
    assert project.started() == ["five_hours"]


def test_the_groups_share_the_hours():
    files = [SimpleNamespace(group="containers"), SimpleNamespace(group="rotating")]
    assert budgets(files, None) == {"containers": 10 * 3600, "rotating": 4 * 3600}
    assert budgets(files, 7) == {"containers": 5 * 3600, "rotating": 2 * 3600}


def test_the_end_of_the_budget_interrupts_a_file_without_a_verdict(project):
    project.add("slow", "time.sleep(200)")
    assert "slow was interrupted" in project.run("--hours=0.001", code=3)
    assert project.results() == {}


def test_a_file_fails_at_its_time_limit(project):
    project.add("slow", "time.sleep(200)", "time_limit(hours=0.001)")
    assert "the time limit of 0.001 h has expired" in project.run(code=1)
    assert project.results() == {"slow": {"failed_on": project.head()}}


def interrupt_after(project, event, number, *arguments):
    with project.start(*arguments) as runner:
        while event not in project.events() and runner.poll() is None:
            time.sleep(0.05)
        runner.send_signal(number)
        output = runner.communicate(timeout=120)[0]
    assert runner.returncode == 130, output


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupt_lets_the_fixtures_clean_up_and_starts_nothing_more(project, number):
    project.add("slow", "note('waiting'); time.sleep(200)", seconds=2)
    project.add("next", "pass", "alone")
    interrupt_after(project, "waiting", number)
    assert (project.events(), project.results()) == (["slow up", "waiting", "slow down"], {})


def test_a_file_that_ignores_the_interrupt_is_killed_and_only_its_own_lab_is_taken_down(project):
    project.add("deaf", f"{SUPERVISOR}signal.signal(signal.SIGINT, signal.SIG_IGN); note('waiting'); time.sleep(200)")
    other = [sys.executable, "-c", "import sys; sys.stdin.read()", "meshctl.lab.hosts.supervisor", "other", "node1"]
    with subprocess.Popen(other, stdin=subprocess.PIPE, env=os.environ | {"MESHCTL_TEST_RUN": "another"}):
        interrupt_after(project, "waiting", signal.SIGINT, "--cleanup=0.5")
    assert project.events() == ["deaf up", "waiting", "meshctl --lab=own lab down"]


def test_a_file_runs_under_its_wrapper(project):
    project.add("wrapped", "assert os.environ['INSIDE'] == 'yes'", "wrapper('env', 'INSIDE=yes')")
    assert "1 passed" in project.run()
