"""Faults at particular moments of a takeover or a return. `tests/fuzz/test_healing.py` chooses such moments at random.

The simulation asserts after every step that no disk has two writers.
"""

from functools import partial

import pytest

from meshctl.agent.healing import facts
from meshctl.agent.instances import marks, moving
from tests.fakes.healing_cluster import MIGRATION
from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import assert_settles, simulation
from tests.fakes.incus_daemons import IncusDaemons

FOR_GOOD = 1e6


@pytest.fixture
def faults():
    """Return the faults of a cluster whose node3 has just lost power for a minute."""
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(10)
        faults.power_off(cluster.hosts["node3"], 60)
        yield faults
        print(*cluster.events, sep="\n")


def settle(faults):
    faults.cluster.scheduler.run(300)
    assert_settles(faults.cluster)
    assert not faults.triggers, "a fault was never injected"
    return faults.cluster


def test_a_lost_host_is_taken_over_and_gets_its_virtual_machine_back(faults):
    cluster = settle(faults)
    assert sorted(cluster.hosts["node3"].copies) == ["pinned", "vm3"]


def test_the_simulation_notices_a_fence_that_is_lifted_while_an_old_copy_has_its_disk_open():
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(10)
        faults.isolate(cluster.hosts["node3"], FOR_GOOD)
        cluster.scheduler.run(100)
        cluster.blocklist.clear()
        with pytest.raises(AssertionError, match=r"\w+ has two writers"):
            cluster.assert_one_writer()
        for copy in cluster.hosts["node3"].copies.values():
            copy.running = False
        with pytest.raises(AssertionError, match=r"the old copy of \w+ on node3 can write"):
            cluster.assert_one_writer()


def test_a_virtual_machine_does_not_migrate_back_from_a_host_whose_incus_is_offline(faults):
    host_of = faults.cluster.host_of
    faults.once_after("blocklist rm", lambda: faults.afflict(host_of("vm3"), "Incus outage", 200))
    faults.cluster.scheduler.after(200, lambda: faults.afflict(faults.cluster.hosts["node3"], "Incus outage", 5))
    assert settle(faults).host_of("vm3").name != "node3"


def test_an_agent_that_hung_does_not_move_an_instance_that_runs_on_its_host_again(faults):
    node1, node2, node3 = faults.cluster.hosts.values()
    faults.afflict(node2, "agent freeze", 100)
    faults.once_after(marks.INCUS_ORIGIN, lambda: faults.afflict(node1, "agent freeze", 200))
    faults.cluster.scheduler.after(180, lambda: faults.afflict(node3, "Incus outage", 100))
    assert settle(faults).runs(node3, "web")


@pytest.mark.parametrize("step", ['"out": true', "UPDATE nodes SET state = 2"], ids=["evacuation", "fence"])
def test_an_agent_that_hung_neither_evacuates_nor_fences_a_host_that_has_returned(faults, step):
    node1, node2, node3 = faults.cluster.hosts.values()
    faults.afflict(node2, "agent freeze", 100)
    faults.once_after(step, lambda: faults.afflict(node1, "agent freeze", 200))
    assert settle(faults).runs(node3, "web")


@pytest.mark.parametrize("hanging", [False, True])
@pytest.mark.parametrize("seconds", [15, 25, 33, 36, 400])
@pytest.mark.parametrize("step", ['"out": true', "blocklist add", marks.INCUS_ORIGIN, "move web", "start web"])
def test_another_agent_finishes_the_takeover_of_one_that_freezes_and_wakes_up_late(faults, step, seconds, hanging):
    cluster = faults.cluster
    node1, _, node3 = cluster.hosts.values()
    faults.power_off(node3, FOR_GOOD)
    faults.hang_start("web", 150 * hanging)
    faults.once_after(step, lambda: faults.afflict(node1, "agent freeze", seconds))
    cluster.scheduler.run(90)
    assert cluster.runs(cluster.host_of("db"), "db")
    cluster.scheduler.run(seconds)
    assert_settles(cluster)
    assert not faults.triggers, "a fault was never injected"
    assert sum(": move " in event for event in cluster.events) == 3


def test_a_host_that_is_taken_over_again_during_its_return_returns_again(faults):
    node3, after = faults.cluster.hosts["node3"], faults.cluster.scheduler.after
    faults.once_after("migrate vm3", lambda: after(MIGRATION, lambda: faults.afflict(node3, "freeze", 100)))
    assert sum("blocklist rm" in event for event in settle(faults).events) == 2


def test_the_returning_host_starts_an_instance_that_was_moved_but_did_not_start(faults):
    faults.break_instance("web", FOR_GOOD)
    faults.once_after("node3: restore", faults.cluster.broken_until.clear)
    cluster = settle(faults)
    assert cluster.runs(cluster.hosts["node1"], "web")


def test_the_returning_host_starts_an_instance_that_an_earlier_takeover_failed_to_start_on_it(faults):
    cluster = faults.cluster
    cluster.sql("INSERT INTO instances_backups VALUES (2, 'web/backup0')")  # The takeover cannot move it.
    failed = {marks.POWER: "STOPPED", marks.START: marks.FAILED}
    faults.once_after("blocklist rm", lambda: cluster.configure("web", failed))
    assert settle(faults).runs(cluster.hosts["node3"], "web")


def test_an_instance_that_never_starts_is_left_to_doctor_and_does_not_delay_the_return(faults):
    faults.break_instance("web", FOR_GOOD)
    assert settle(faults).setting("web", marks.START) == marks.FAILED


def test_an_instance_is_healed_if_its_host_is_lost_again_before_it_has_started(faults):
    cluster = faults.cluster
    cluster.sql("INSERT INTO instances_backups VALUES (2, 'web/backup0')")  # The first takeover cannot move it.
    faults.once_after("node3: restore", lambda: faults.power_off(cluster.hosts["node3"], FOR_GOOD))
    faults.once_after("node3: restore", lambda: cluster.sql("DELETE FROM instances_backups"))
    assert settle(faults).host_of("web").name != "node3"


@pytest.mark.parametrize("seconds", [0, 1, 100])
def test_a_virtual_machine_is_healed_if_its_migration_is_recorded_after_the_target_was_fenced(faults, seconds):
    """The source has handed the guest over, and Incus 7 records the move only when it gives up on the target."""
    cluster = faults.cluster
    _, node2, node3 = cluster.hosts.values()
    faults.power_off(node3, FOR_GOOD)
    del node2.copies["vm2"]
    record_move = partial(cluster.sql, "UPDATE instances SET node_id = 3 WHERE name = 'vm2'")
    faults.once_after("blocklist add", lambda: cluster.scheduler.after(seconds, record_move))
    assert settle(faults).runs(cluster.host_of("vm2"), "vm2")
    assert sum(": move vm2" in event for event in cluster.events) == 1
    assert len(facts.storage(cluster).record("node3").losses) == 1


def test_an_instance_that_starts_despite_an_error_is_not_recorded_as_stopped():
    class LosesTheAnswer(IncusDaemons):
        def _switch(self, name, verb):
            super()._switch(name, verb)
            raise OSError("timed out")

    daemons = LosesTheAnswer()
    daemons.running.clear()
    web, _ = moving.read_inventory(daemons).instances
    with pytest.raises(OSError, match="timed out"):
        moving.start_or_mark(daemons, web)
    assert moving.read_inventory(daemons).instances[0].running
