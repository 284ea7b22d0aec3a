"""One host after the other, while the window is open."""

from dataclasses import replace
from datetime import UTC, datetime
from itertools import pairwise

import pytest

from meshctl.engine.events import RunFinished, RunStarted, StepFinished, StepState
from meshctl.engine.steps import host_step, in_turn
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.operations.power import BOOT_ID
from meshctl.operations.reboot import RebootHosts
from meshctl.operations.window import Window
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.sessions import nothing, session, states

TRIANGLE = golden.topology("triangle")


class Power:
    """Notes who was rebooted."""

    def __init__(self, fails=""):
        self.order = []
        self.fails = fails

    async def reboot(self, node, host, cluster):
        if node.name == self.fails:
            raise RefusedError(node.name, "inhibited")
        self.order.append(node.name)


async def rolling(operation, power, events):
    """Run the operation with toy steps for each host."""
    each = {
        node.name: in_turn(
            host_step(node, "drain", nothing),
            host_step(node, "reboot", power.reboot),
            host_step(node, "restore", nothing),
        )
        for node in TRIANGLE.nodes
    }
    first = [host_step(node, "leftovers", nothing) for node in TRIANGLE.nodes]
    return await operation.one_by_one(session(cluster_of(TRIANGLE), events), first, each)


async def test_all_hosts_in_turn_as_one_run():
    power, operation, events = Power(), RebootHosts(TRIANGLE.nodes), []
    report = await rolling(operation, power, events)
    assert report.ok
    assert power.order == list(operation.rebooted) == ["node1", "node2", "node3"]
    assert operation.remaining == []
    assert [type(event) for event in events if isinstance(event, RunStarted | RunFinished)] == [RunStarted, RunFinished]
    (started,) = (event for event in events if isinstance(event, RunStarted))
    assert {step.id for step in started.steps} == {result.step.id for result in report.results}
    ends = [event.result.ended for event in events if isinstance(event, StepFinished)]
    assert all(first <= second for first, second in pairwise(ends))


async def test_after_a_failure_nobody_else_goes():
    power, operation = Power(fails="node2"), RebootHosts(TRIANGLE.nodes)
    report = await rolling(operation, power, [])
    assert (report.ok, report.refused) == (False, True)
    assert list(operation.rebooted) == ["node1"]
    assert operation.remaining == ["node2", "node3"]
    assert states(report)["restore@node2"] is StepState.BLOCKED
    assert "reboot@node3" not in states(report)


def closing(after):
    """A clock that stands in the window for so many looks."""
    for _ in range(after):
        yield datetime(2026, 11, 20, 1, 30, tzinfo=UTC)
    while True:
        yield datetime(2026, 11, 20, 5, 0, tzinfo=UTC)


async def test_the_window_closes_between_two_hosts():
    power, clock = Power(), closing(after=3)
    operation = RebootHosts(TRIANGLE.nodes, Window.parse("01:00-05:00", lambda: next(clock)))
    report = await rolling(operation, power, [])
    assert report.ok
    assert power.order == ["node1", "node2"]
    assert operation.remaining == ["node3"]
    assert report.notes == ("the maintenance window 01:00-05:00 is closed",)


async def test_outside_the_window_nothing_is_touched():
    power, clock = Power(), closing(after=0)
    operation = RebootHosts(TRIANGLE.nodes, Window.parse("01:00-05:00", lambda: next(clock)))
    report = await rolling(operation, power, [])
    assert (report.ok, report.results, power.order) == (True, (), [])


async def test_a_resumed_run_finishes_its_host_although_the_window_has_closed():
    clock = closing(after=2)
    operation = RebootHosts(TRIANGLE.nodes, Window.parse("01:00-05:00", lambda: next(clock)))
    await rolling(operation, Power(fails="node1"), [])
    await rolling(operation, power := Power(), [])
    assert (power.order, operation.remaining) == (["node1"], ["node2", "node3"])


@pytest.mark.parametrize(("boot_id", "expected"), [("old", ["node2", "node3"]), ("new", ["node3"])])
async def test_a_resumed_run_reboots_no_host_twice(boot_id, expected):
    """The first attempt ends at node2, before or after that host has rebooted."""
    hosts = [FakeHost(node.name).on(" ".join(BOOT_ID), "old") for node in TRIANGLE.nodes]
    cluster, planned = cluster_of(TRIANGLE, hosts), []

    class Toy(RebootHosts):
        async def one_by_one(self, session, first, each, last=()):
            planned[:] = [step.node for part in each.values() for step in part if step.role == "reboot"]
            toys = {name: [host_step(TRIANGLE.node(name), "reboot", Power(fails="node2").reboot)] for name in each}
            return await super().one_by_one(session, [], toys)

    operation = Toy(TRIANGLE.nodes)
    await operation.run(session(cluster))
    hosts[1].on(" ".join(BOOT_ID), boot_id)
    await operation.run(replace(session(cluster), resumed=True))
    assert planned == expected
