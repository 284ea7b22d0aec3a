"""The order and the concurrency in which the instances of a lost host start, in simulated time."""

import re

import pytest

from meshctl.agent import reserved
from meshctl.agent.guard.start_needs import StartNeeds
from meshctl.agent.instances import starts
from tests.fakes.healing_cluster import Copy
from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import assert_settles, simulation
from tests.fakes.healing_world import World

NAMES = [f"guest{number}" for number in range(10, 28)]
"""With `db` and `vm3`, node3 has twenty instances of equal priority. `web` has a higher one."""


@pytest.fixture
def faults():
    with simulation() as cluster:
        for name in NAMES:
            cluster.add(name, "node3")
            cluster.hosts["node3"].copies[name] = Copy()
        cluster.should_run += NAMES
        faults = Faults(cluster)
        cluster.scheduler.run(10)
        faults.power_off(cluster.hosts["node3"], 1e6)
        yield faults


def start_times(faults):
    assert_settles(faults.cluster)
    found = (re.fullmatch(r" *([\d.]+) s  node\d: start (\w+)", event) for event in faults.cluster.events)
    return {one[2]: float(one[1]) for one in found if one}


def test_instances_start_together_after_those_of_a_higher_priority(faults):
    times = start_times(faults)
    first = times.pop("web")
    assert len(times) == 20
    assert first + 3 <= min(times.values()) <= max(times.values()) < first + 8


def test_a_host_gets_a_limited_number_of_starts_at_once(faults):
    faults.cluster.memory(node1=64, node2=1)
    times = list(start_times(faults).values())
    assert max(map(times.count, times)) == starts.AT_ONCE


def test_a_hanging_start_delays_no_instance_of_its_priority(faults):
    faults.hang_start("db", 400)
    times = start_times(faults)
    assert max(times[name] for name in NAMES) < times["web"] + 8


def test_a_hanging_start_delays_a_lower_priority_only_briefly(faults):
    faults.hang_start("web", 400)
    assert max(start_times(faults).values()) < 25 + starts.HANGING + 10


def test_the_delay_of_an_instance_holds_up_the_following_ones(faults):
    faults.cluster.configure("db", {"boot.autostart.delay": "40"})
    times = start_times(faults)
    assert 40 < min(times[name] for name in NAMES) - times["db"] < 50


@pytest.mark.parametrize("restricted", ["true", "false"])
def test_priority_and_a_limited_delay_order_only_the_instances_of_one_project(faults, restricted):
    cluster = faults.cluster
    cluster.add_project("shop", restricted)
    first = {"boot.autostart.priority": "100", "boot.autostart.delay": "1200"}
    cluster.add("first", "node3", config=first, project="shop")
    cluster.add("second", "node3", project="shop")
    cluster.should_run += ["first", "second"]
    times = start_times(faults)
    assert starts.LONGEST_DELAY < times.pop("second") - times["first"] < starts.LONGEST_DELAY + 10
    assert times["web"] == times["first"] > max(times.values()) - 8


def test_only_the_instance_that_a_run_is_changing_waits(faults):
    faults.lock(200, reserved.instance("web"))
    times = start_times(faults)
    assert times.pop("web") > 200
    assert max(times.values()) < 40


@pytest.mark.parametrize(("unready", "used"), [("1", {"node2"}), ("1, 2", {"node1", "node2"})])
def test_a_host_that_is_not_ready_is_the_last_resort(faults, unready, used):
    cluster = faults.cluster
    cluster.memory(node1=8, node2=8)
    cluster.sql(f"UPDATE nodes_config SET value = value || ' ready=0' WHERE node_id IN ({unready})")  # noqa: S608
    assert {cluster.host_of(name).name for name in start_times(faults)} == used


def test_a_host_is_not_ready_from_its_second_failed_check_until_one_passes():
    host, seen = World(), []
    needs = StartNeeds(host)
    for output in ("no key", "", "no key", "no key", ""):
        host.run = lambda program, *_, output=output, **__: output if program == "sh" else "connected"
        needs.check()
        seen.append(needs.met)
    assert seen == [True, True, True, False, True]
