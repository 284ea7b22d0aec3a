"""Taking a host away for a while: the order follows from the layers, and a refusal from what lasts."""

import asyncio
from contextlib import nullcontext
from dataclasses import replace
from itertools import pairwise

import pytest

from meshctl.agent.drained import REASON
from meshctl.condition.margin import LATE_REPLIES, Reason
from meshctl.contract.role import Problem, Role
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Kind
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import host_step
from meshctl.errors import ConnectionLost, HostError, RefusedError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.operations import maintenance, reboot
from meshctl.operations.evacuate import evacuation, restoration
from meshctl.operations.gates import SETTLE, health_gate, wait_for_gate
from meshctl.operations.maintenance import cleanup_steps, refuse
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.sessions import nothing

TRIANGLE = golden.topology("triangle")
ROLES = roles_of(TRIANGLE)
NODE1, NODE2, _ = TRIANGLE.nodes


REBOOT = Plan(reboot.steps(ROLES, NODE1, host_step(NODE1, "reboot", nothing)))


def before(first, second):
    return f"{first}@node1" in REBOOT.ancestors(f"{second}@node1")


def test_instances_leave_first_and_routes_last():
    order = [
        "survives",
        "ceph_osd.set-maintenance-in",
        "incus.drain",
        "ceph_osd.drain",
        "ceph_mgr.drain",
        "ceph_mon.drain",
    ]
    order += ["frr.drain", "reboot", "frr.restore", "ceph_mon.restore", "ceph_mgr.restore", "ceph_osd.restore"]
    order += ["incus.restore", "incus_network.restore", "healthy"]
    for first, second in pairwise(order):
        assert before(first, second), f"{first} is not before {second}"


def test_instances_leave_before_ovn_and_come_back_after_it():
    assert before("incus.drain", "ovn.drain")
    assert before("ovn.drain", "frr.drain")
    assert before("ovn.restore", "incus.restore")


def test_independent_layers_leave_at_the_same_time():
    assert not before("ovn.drain", "ceph_mon.drain")
    assert not before("ceph_mon.drain", "ovn.drain")


def test_an_evacuation_sets_no_flag_that_would_outlive_it():
    plan = Plan(evacuation(ROLES, NODE2))
    assert "ceph_osd.set-maintenance-in@node2" not in plan.steps
    assert "survives@node2" in plan.ancestors("ceph_osd.drain@node2")
    assert "reboot@node2" not in plan.steps


def test_a_restoration_ends_with_every_gate():
    plan = Plan(restoration(ROLES, NODE2))
    assert plan.order()[-1].id == "healthy@node2"
    assert "incus.restore@node2" in plan.ancestors("healthy@node2")


def test_leftovers_are_undone_on_all_hosts_at_once():
    steps = cleanup_steps(ROLES, TRIANGLE.nodes)
    (gate,) = [step for step in steps if step.kind is Kind.VERIFY]
    assert gate.id == "leftovers.verify"
    assert set(gate.needs) == {f"leftovers@node{n}" for n in (1, 2, 3)}
    assert all(not step.needs for step in steps if step is not gate)


def small(*hosts):
    return cluster_of(TRIANGLE, hosts)


async def test_a_heartbeat_that_was_late_is_no_reason():
    answers = iter([["a voter is away"], []])

    async def ask():
        return next(answers)

    await refuse(NODE1, small(FakeHost("node1")), ask)
    assert next(answers, None) is None


async def test_what_lasts_is_a_reason():
    async def ask():
        return ["a voter is away", "no copies"]

    with pytest.raises(RefusedError, match="would not survive without this host: a voter is away; no copies"):
        await refuse(NODE1, small(FakeHost("node1")), ask, lasting=0.01)


@pytest.mark.parametrize("reason", ["late replies: node2 answered too slowly", "a voter is away"])
async def test_only_late_replies_are_awaited_for_longer(reason):
    answers = iter([[reason], []])

    async def ask():
        await asyncio.sleep(0.02)
        return next(answers)

    with nullcontext() if "late" in reason else pytest.raises(RefusedError, match=reason):
        await refuse(NODE1, small(FakeHost("node1")), ask, lasting=0.01)
    assert (next(answers, None) is None) == ("late" in reason)


async def test_lasting_late_replies_are_refused_without_a_claim_about_survival(monkeypatch):
    async def ask():
        return [str(Reason(LATE_REPLIES, "node2 answered too slowly"))]

    monkeypatch.setattr(maintenance, "BUSY", 0.01)
    with pytest.raises(RefusedError, match=r"^node1: node2 answered too slowly$") as refusal:
        await refuse(NODE1, small(FakeHost("node1")), ask, lasting=0.01)
    assert "timeouts.slow" in refusal.value.advice


SLOWED = replace(TRIANGLE, timeouts=TRIANGLE.timeouts.model_copy(update={"slow": 30}))


async def test_slow_hosts_have_longer_to_say_how_they_are(monkeypatch):
    class AskedError(Exception):
        pass

    async def examine(_cluster, *, patience):
        raise AskedError(patience)

    monkeypatch.setattr(maintenance, "examine", examine)
    with pytest.raises(AskedError, match=r"^1350"):
        await maintenance.blockers([], NODE1, cluster_of(SLOWED, {}))


def test_slow_hosts_have_longer_to_be_healthy_again():
    assert health_gate(roles_of(SLOWED), NODE1).patience.timeout() == 30 * SETTLE


async def test_gates_that_passed_wait_for_the_others_and_then_all_pass_in_one_look():
    asked = []

    class Gate(Role):
        def __init__(self, name, answers):
            super().__init__(TRIANGLE)
            self._own, self._answers = name, answers

        async def verify(self, cluster):
            asked.append(self._own)
            return [Problem("node1", "not yet", "", "")] * self._answers.pop(0)

    look = health_gate([Gate("quick", [0, 1, 0, 0]), Gate("late", [1, 0, 0, 0])]).do
    assert [len(await look(small())) for _ in range(3)] == [1, 1, 0]
    assert asked == ["quick", "late", "late", "quick", "late", "quick", "quick", "late"]


async def test_a_wait_for_a_gate_ends_at_once_when_another_host_is_lost():
    def lose():
        raise ConnectionLost("node3", "the SSH connection was lost", advice="Check the host.")

    hosts = [FakeHost(node.name).on("*", then=lose) for node in TRIANGLE.nodes]
    role = next(role for role in roles_of(TRIANGLE) if role.name == "frr")
    with pytest.raises(HostError, match="connection was lost") as raised:
        await asyncio.wait_for(wait_for_gate(role, cluster_of(TRIANGLE, hosts)), 5)
    assert raised.value.advice == "Check the host."


def test_the_host_watches_for_a_second_failure_whenever_its_osds_are_held_down():
    assert before("watch", "ceph_osd.set-maintenance-in")
    assert before("reboot", "rewatch")
    assert before("rewatch", "frr.restore")
    assert "watch@node2" in Plan(evacuation(ROLES, NODE2)).ancestors("incus.drain@node2")


async def test_a_drain_fails_once_the_host_has_started_its_daemons_again():
    class Needed(FakeHost):
        async def query(self, argv, **_options):
            return Result(tuple(argv), 0, "the monitors do not answer" if argv[-1] == REASON else "", "")

    step = replace(REBOOT.steps["ceph_mon.drain@node1"], needs=())
    report = await Executor(Plan([step]), small(Needed("node1")), lambda _event: None).run()
    assert "Ceph needs this host" in report.results[0].problems[0].what
