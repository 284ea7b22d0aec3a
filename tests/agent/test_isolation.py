"""A host that is alone kills nothing, and no address has two owners when other hosts take it over."""

import pytest

from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import assert_settles, simulation

DESTRUCTIVE = ("close the disks", "blocklist add", ": start ", ": move ")


def run_with_one_owner(cluster, seconds):
    for _ in range(2 * seconds):
        cluster.scheduler.run(0.5)
        assert [name for name in cluster.should_run if len(cluster.address_owners(name)) > 1] == []


def destructive_events(cluster):
    return [event for event in cluster.events if any(words in event for words in DESTRUCTIVE)]


@pytest.mark.parametrize("seconds", [15, 45, 130, 600])
@pytest.mark.parametrize("late", [0, 50], ids=["together", "one port is late"])
def test_a_switch_that_reboots_restarts_no_instance(seconds, late):
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(20)
        faults.reboot_switch(None, seconds)
        if seconds > 30:
            faults.isolate(cluster.hosts["node3"], seconds + late)
        cluster.scheduler.run(seconds + late + 15)
        assert all(cluster.address_owners(name) for name in cluster.should_run)
        assert_settles(cluster)
        assert destructive_events(cluster) == []


def test_stalled_connections_are_closed_only_while_no_peer_answers():
    def closings():
        return [event for event in cluster.events if "close the connections" in event]

    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(20)
        assert closings() == []
        faults.reboot_switch(None, 200)
        cluster.scheduler.run(203)
        during = closings()
        assert len(during) > 6
        assert_settles(cluster)
        assert closings() == during


def test_a_host_whose_port_never_returns_is_taken_over():
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(20)
        faults.reboot_switch(None, 100)
        faults.isolate(cluster.hosts["node3"], 1000)
        run_with_one_owner(cluster, 320)
        assert cluster.address_owners("web") in (["node1"], ["node2"])


@pytest.mark.parametrize("seconds", [14, 17, 20, 30, 60, 88, 95, 100, 200])
@pytest.mark.parametrize("fault", [Faults.isolate, Faults.reset_card])
def test_no_address_has_two_owners(fault, seconds):
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(20)
        fault(faults, cluster.hosts["node3"], seconds)
        run_with_one_owner(cluster, seconds + 60)
        assert_settles(cluster)


def test_a_new_agent_ends_the_silence_that_an_earlier_one_began():
    with simulation() as cluster:
        faults = Faults(cluster)
        cluster.scheduler.run(20)
        faults.reboot_switch(None, 100)
        cluster.scheduler.run(50)
        faults.kill_agent(cluster.hosts["node3"])
        cluster.scheduler.run(20)
        assert cluster.hosts["node3"].copies["web"].silenced
        assert_settles(cluster)
        assert destructive_events(cluster) == []
