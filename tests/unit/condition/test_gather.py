"""Asking everybody: who is away or hangs is a fact, and nobody waits for it."""

import asyncio
import re
import signal
import time
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

import pytest

from meshctl.agent.healing.states import OLD
from meshctl.condition.gather import ORDER, Examination, abilities, examine
from meshctl.condition.hosts import AbsentHost, ImpatientHost
from meshctl.condition.margin import may_fail
from meshctl.condition.reference import issues_page
from meshctl.condition.role_checks import check_roles
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, Part, State, answer_or_error
from meshctl.contract.role import Problem, Role
from meshctl.errors import (
    CommandError,
    CommandTimeout,
    ConnectError,
    ConnectionLost,
    HostError,
    HostsError,
    LoginStalledError,
)
from meshctl.host.base import File, Files, Host, text
from meshctl.host.clusterlock import Shown
from meshctl.host.fake import FakeHost
from meshctl.host.holder import Holder
from meshctl.topology import load
from tests.clusters import cluster_of

ROOT = Path(__file__).parents[3]
TRIANGLE = load(ROOT / "topologies" / "triangle.yaml")
AWAY = ConnectError("node3", "port 22 of 10.0.0.3 does not answer")
ALL_AWAY = {node.name: ConnectError(node.name, "off") for node in TRIANGLE.nodes}


class Mute(FakeHost):
    """Never answers."""

    async def query(self, _argv, **_options):
        await asyncio.sleep(3600)
        raise AssertionError("nobody waits for so long")

    async def differing(self, files: Files) -> frozenset[str]:
        await self.query(["stat", *files])
        return frozenset()


class Gone(FakeHost):
    """Its connection ends at the first question."""

    async def query(self, _argv, **_options):
        raise ConnectionLost(self.name, "the connection went away")


def cluster(hosts: dict[str, Host]) -> Cluster:
    return cluster_of(TRIANGLE, hosts)


async def test_every_layer_bears_that_all_hosts_are_away() -> None:
    found = await examine(cluster({}), ALL_AWAY)
    layers = tuple(
        layer for layer in ORDER if layer not in {"uplink", "gateway_watch", "instances"}
    )  # these need an answer
    assert tuple(found.conditions)[: len(layers)] == layers
    assert {one.state for one in found.conditions.values()} == {State.BROKEN}
    assert all(condition.unknown for name, condition in found.conditions.items() if name not in {"links", "frr"})
    assert found.state is State.BROKEN
    assert not found.findings


async def test_a_layer_that_can_not_be_examined_is_a_problem(monkeypatch: pytest.MonkeyPatch) -> None:
    async def mute(cluster: Cluster) -> Condition | None:
        raise HostError("node1", "no answer in time")

    monkeypatch.setattr("meshctl.condition.gather.abilities", lambda: {"frr": mute})
    found = await examine(cluster({}), ALL_AWAY)
    assert [(one.host, one.what) for one in found.conditions["frr"].problems] == [("node1", "no answer in time")]


async def test_hosts_that_hang_are_not_waited_for() -> None:
    began = time.monotonic()
    found = await examine(cluster({node.name: Mute(node.name) for node in TRIANGLE.nodes}), patience=0.6)
    assert time.monotonic() - began < 20
    assert {one.state for one in found.conditions.values()} == {State.UNKNOWN}
    assert [(one.issue, one.host) for one in found.findings] == [("late-host", f"node{number}") for number in (1, 2, 3)]
    assert found.conditions["frr"].nodes["node1"] == Part(State.UNKNOWN, "no answer in time")


async def test_hosts_are_not_blamed_for_the_time_that_another_has_used_up(monkeypatch) -> None:
    async def in_two_rounds(cluster):
        await cluster.each(lambda _node, host: answer_or_error(host.query(["first"])))
        await cluster.hosts["node1"].query(["second"])

    monkeypatch.setattr("meshctl.condition.gather.abilities", lambda: {"frr": in_two_rounds})
    monkeypatch.setattr("meshctl.condition.gather._gated_roles", list)
    hosts = {name: FakeHost(name).on("*") for name in ("node1", "node2")}
    found = await examine(cluster(hosts | {"node3": Mute("node3")}), patience=0.6)
    assert [(one.issue, one.host) for one in found.late_findings] == [("late-host", "node3")]
    assert found.conditions["frr"].state is found.conditions["frr"].nodes["node1"].state is State.UNKNOWN


@pytest.mark.parametrize(("patience", "advice"), [(5, "Run `meshctl doctor"), (30, "A daemon or a disk hangs. Read")])
def test_only_a_longer_timeout_is_advised(patience, advice) -> None:
    late = Condition(State.UNKNOWN, "", {"node3": Part(State.UNKNOWN, "no answer in time")})
    (finding,) = Examination(TRIANGLE, {"frr": late}, patience=patience).late_findings
    assert finding.fix.startswith(advice)


async def test_a_host_that_is_lost_while_it_is_asked_is_away() -> None:
    hosts: dict[str, Host] = {node.name: Mute(node.name) for node in TRIANGLE.nodes}
    found = await examine(cluster(hosts | {"node2": Gone("node2")}), patience=0.6)
    assert found.unreachable.keys() == {"node2"}


class Timed(FakeHost):
    """A host that records the timeout of each query, and fails the query."""

    def __post_init__(self):
        self.timeouts = {}

    async def query(self, argv, **options):
        self.timeouts[" ".join(argv)] = options["timeout"]
        raise HostError(self.name, "the query failed")

    async def differing(self, files):
        return frozenset(files)


@pytest.mark.parametrize(
    ("patience", "slow", "ceph", "ovn"), [(2, 1, 5, 3), (5, 1, 5, 3), (45, 1, 20, 20), (10, 2, 10, 6), (50, 2, 20, 20)]
)
async def test_the_clients_of_ceph_and_ovn_wait_longer_with_more_patience(patience, slow, ceph, ovn):
    topology = replace(TRIANGLE, timeouts=TRIANGLE.timeouts.model_copy(update={"slow": slow}))
    hosts = {node.name: Timed(node.name) for node in topology.nodes}
    for host in hosts.values():
        host.slow = slow
    await examine(cluster_of(topology, hosts), patience=patience)
    commands = "\n".join(hosts["node1"].timeouts)
    assert set(re.findall(r"ceph-ask (\d+)", commands)) == {str(ceph)}
    assert set(re.findall(r"(?:appctl -T|ovs-vsctl -t|ovsdb-client -t) (\d+)", commands)) == {str(ovn)}
    assert f"-newermt {OLD * slow} seconds ago" in commands, "the age of a stale agent does not depend on the patience"


@pytest.mark.parametrize(("patience", "seconds", "limit"), [(5, 2, 2), (45, 2, 22), (45, 15, 22), (30, 15, 15)])
async def test_a_query_waits_longer_with_more_patience_but_leaves_time_for_others(
    monkeypatch, patience, seconds, limit
):
    async def ask(cluster):
        await cluster.hosts["node1"].query(["forward"], timeout=seconds)

    monkeypatch.setattr("meshctl.condition.gather.abilities", lambda: {"frr": ask})
    hosts = {node.name: Timed(node.name) for node in TRIANGLE.nodes}
    await examine(cluster(hosts), patience=patience)
    assert hosts["node1"].timeouts["forward"] == limit


async def test_an_impatient_host_names_the_command() -> None:
    host = ImpatientHost(Mute("node1"), time.monotonic() + 0.3)
    with pytest.raises(CommandTimeout, match="`ip addr` did not finish"):
        await host.query(["ip", "addr"])
    with pytest.raises(CommandTimeout, match="was not run, because no time was left"):
        await host.query(["ip", "addr"])


async def test_comparing_files_ends_with_the_examination_too() -> None:
    host = ImpatientHost(Mute("node1"), time.monotonic() + 0.3)
    async with asyncio.timeout(30):
        with pytest.raises(CommandTimeout, match="`stat /etc/hostname` did not finish"):
            await host.differing({"/etc/hostname": text("node1\n")})


async def test_nothing_can_be_changed() -> None:
    for host in (ImpatientHost(FakeHost("node1"), time.monotonic() + 5), AbsentHost("node1", AWAY)):
        with pytest.raises(HostError, match="not allowed in a read-only step"):
            await host.run(["reboot"], reason="a test")
    with pytest.raises(ConnectError, match="does not answer"):
        await AbsentHost("node3", AWAY).differing({})


def finding(*, leftover: bool) -> Finding:
    return Finding("flag-left-behind", "node1", "noout is set", "unset it", leftover=leftover)


def test_the_state_is_the_worst_of_all() -> None:
    healthy, degraded = Condition(State.HEALTHY, ""), Condition(State.DEGRADED, "")
    broken = Condition(State.BROKEN, "")
    assert Examination(TRIANGLE, {"a": healthy}).state is State.HEALTHY
    assert Examination(TRIANGLE, {"a": healthy, "b": degraded}).state is State.DEGRADED
    assert Examination(TRIANGLE, {"a": broken, "b": degraded}).state is State.BROKEN
    assert Examination(TRIANGLE, {"a": healthy}, {"node3": AWAY}).state is State.DEGRADED
    ill = Condition(State.HEALTHY, "", findings=(finding(leftover=False),))
    assert Examination(TRIANGLE, {"a": ill}).state is State.DEGRADED


def test_what_a_living_run_has_set_is_no_issue() -> None:
    conditions = {"a": Condition(State.HEALTHY, "", findings=(finding(leftover=True), finding(leftover=False)))}
    lock = Shown("epoch", Holder("anna", "laptop7", "now", "run", "1"))
    alone = Examination(TRIANGLE, conditions)
    assert len(alone.findings) == 2
    assert not alone.underway
    locked = Examination(TRIANGLE, conditions, locks={"node1": lock})
    assert [one.leftover for one in locked.findings] == [False]
    assert [one.leftover for one in locked.underway] == [True]


def test_every_issue_is_documented_and_no_other() -> None:
    assert (ROOT / "docs/reference/issues.md").read_text() == issues_page(), "run `make docs`"


def test_layers_come_from_the_cables_upwards() -> None:
    assert tuple(abilities())[: len(ORDER)] == ORDER


class Storage(Role):
    """A layer that has only a gate, on top of Ceph."""

    name = "incus_storage"
    summary = "a toy"
    finds: ClassVar[list[Problem]] = []
    fails: ClassVar[HostError | None] = None

    async def verify(self, cluster: Cluster) -> list[Problem]:
        if self.fails:
            raise self.fails
        return self.finds


async def check_gates(hosts, found, roles, delay=0):
    statuses = {name: lambda _cluster, one=one: asyncio.sleep(delay, one) for name, one in found.items()}
    return {name: one for name, one in (await check_roles(hosts, statuses, roles, 0.5)).items() if name not in found}


async def test_what_only_a_gate_knows_is_part_of_the_condition() -> None:
    hosts, healthy = cluster({}), {"ceph_health": Condition(State.HEALTHY, "")}
    ill = Problem("node2", "no pool", "remote", "none")
    both = type("_", (Storage,), {"finds": [ill, replace(ill, host="node3")]})
    said = Condition(
        State.DEGRADED,
        "no pool (and 1 more)",
        {"node2": Part(State.DEGRADED, "no pool"), "node3": Part(State.DEGRADED, "no pool")},
        problems=(ill, replace(ill, host="node3")),
    )
    assert await check_gates(hosts, healthy, [both]) == {"incus_storage": said}
    for told in ({"finds": []}, {"finds": [replace(ill, unproven=True)]}, {"fails": AWAY}):
        assert await check_gates(hosts, healthy, [type("_", (Storage,), told)]) == {}


async def test_a_layer_above_an_ill_one_is_not_asked() -> None:
    broken = {"ceph_health": Condition(State.BROKEN, "")}
    crashes = type("_", (Storage,), {"fails": AssertionError("nobody asks")})
    assert await check_gates(cluster({}), broken, [crashes]) == {}


LATE = CommandTimeout("node2", ["probe"], 5)


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (LATE, "unknown"),
        (HostsError([AWAY, LATE]), "unknown"),
        (CommandError("node2", ["ceph"], 110, "timed out"), "unknown"),
        (CommandError("node2", ["probe"], 1, "crashed"), "degraded"),
    ],
)
async def test_a_gate_that_did_not_finish_has_not_passed(error, verdict):
    found = await check_gates(cluster({}), {}, [type("_", (Storage,), {"fails": error})])
    assert Examination(TRIANGLE, found).state == verdict


def ignoring_errors(report):
    async def status(asked):
        await answer_or_error(asked.hosts["node2"].query(["probe"]))
        return report

    return status


@pytest.mark.parametrize("report", [None, Condition(State.HEALTHY, "")])
async def test_a_layer_that_ignores_a_timeout_is_unknown_and_so_is_the_margin(report):
    hosts = cluster({"node2": Mute("node2")})
    found = Examination(TRIANGLE, await check_roles(hosts, {"instances": ignoring_errors(report)}, [], 0.2))
    assert (found.state, found.timed_out) == ("unknown", ("instances",))
    assert "unknown" in may_fail(found.facts, "node1")[0].text
    assert bool(may_fail(found.facts, "node2")) is (report is None)


async def test_a_timeout_above_a_known_outage_does_not_hide_that_outage():
    outage = Condition(State.DEGRADED, "", {"node2": Part(State.BROKEN, "the daemon hangs")})
    statuses = {"incus": ignoring_errors(outage), "instances": ignoring_errors(None)}
    assert await check_roles(cluster({"node2": Mute("node2")}), statuses, [], 0.2) == {"incus": outage}


async def test_a_count_that_lacks_a_late_host_is_left_out():
    report = Condition(State.DEGRADED, "4 of 6 adjacencies Full", {"node2": Part(State.UNKNOWN, "no answer in time")})
    found = await check_roles(cluster({"node2": Mute("node2")}), {"frr": ignoring_errors(report)}, [], 0.2)
    assert (found["frr"].state, found["frr"].detail) == ("unknown", "no answer in time")
    report = replace(report, problems=(Problem("node1", "no adjacency with node3", "", ""),))
    found = await check_roles(cluster({"node2": Mute("node2")}), {"frr": ignoring_errors(report)}, [], 0.2)
    assert found["frr"].state == "degraded"
    assert found["frr"].detail == "no adjacency with node3; no answer in time from node2"


async def test_a_slow_login_is_no_lost_host():
    stalled = {node.name: LoginStalledError(node.name, "the login timed out") for node in TRIANGLE.nodes}
    found = await examine(cluster({}), stalled)
    assert (found.state, found.down) == ("unknown", {})
    assert {(one.issue, one.evidence) for one in found.findings} == {("late-host", "the login timed out")}


async def test_a_program_that_ends_at_its_own_timeout_is_late():
    host = ImpatientHost(FakeHost("node1").on("ovs-appctl *", status=-signal.SIGALRM), time.monotonic() + 60)
    with pytest.raises(CommandTimeout):
        await host.query(["ovs-appctl", "-T", "3", "version"], ok=None)
    assert host.late


async def test_a_slow_layer_does_not_use_up_the_time_of_a_gate():
    class Asking(Storage):
        async def verify(self, cluster):
            await cluster.hosts["node2"].differing({"/etc/probe": File(b"")})
            return []

    healthy = {"ceph_health": Condition(State.HEALTHY, "")}
    assert await check_gates(cluster({"node2": FakeHost("node2")}), healthy, [Asking], delay=0.5) == {}
