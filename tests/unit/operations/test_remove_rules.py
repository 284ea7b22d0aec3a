"""The checks that keep `remove` from clearing a host that the cluster needs."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from meshctl.condition.margin import Facts
from meshctl.contract.maintenance import Maintenance
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.steps import host_step
from meshctl.errors import ConnectError, HostError, RefusedError
from meshctl.host.fake import FakeHost
from meshctl.operations import remove
from meshctl.operations.operation import Parts
from meshctl.operations.remove import RemoveHost, refuse_needed_host
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.sessions import ids, session

FIVE = golden.topology("five")
NODE = FIVE.nodes[3]
ROLES = {role.name: role for role in roles_of(FIVE)}
SILENT = ConnectError(NODE.name, "silent")
ROUTING = {"frr": ["OSPF and BFD"]}


def layout(count, voters, **last):
    """Return a topology of `count` hosts with the given voters. `last` has changes to the last host."""
    nodes = [replace(node, voter=node.id in voters) for node in FIVE.nodes[:count]]
    nodes[-1] = replace(nodes[-1], **last)
    return replace(FIVE, nodes=tuple(nodes))


@pytest.mark.parametrize(
    ("count", "voters", "running"),
    [(1, {1}, True), (3, {1, 3}, True), (4, {2, 3, 4}, False), (4, {1}, True), (5, {1, 2, 3, 5}, True)],
    ids=["the only host", "two hosts remain", "a lost voter", "no voter", "three voters remain"],
)
def test_a_host_that_is_not_needed_may_leave(count, voters, running):
    topology = layout(count, voters)
    assert refuse_needed_host(topology, topology.nodes[-1], running=running) is None


@pytest.mark.parametrize("witness", [False, True])
def test_one_of_three_voters_must_first_give_its_vote_to_another_host(witness):
    topology = layout(4, {2, 3, 4}, witness=witness)
    with pytest.raises(RefusedError, match="fewer than three voters") as refusal:
        refuse_needed_host(topology, topology.nodes[-1], running=True)
    assert "`voters: [node2, node3, node1]`" in refusal.value.advice
    assert ("instead of `witness: true`" in refusal.value.advice) == witness


def test_the_only_host_that_runs_instances_stays():
    topology = layout(2, {1, 2}, runs_instances=False)
    with pytest.raises(RefusedError, match="the only host that runs instances"):
        refuse_needed_host(topology, topology.nodes[0], running=True)


@pytest.fixture
def examination(monkeypatch):
    """Replace the examination of the cluster. `absent` records the hosts that it was told not to ask."""

    async def examine(_cluster, absent, *, patience):
        result.absent = absent
        return result

    result = SimpleNamespace(facts=Facts(FIVE, frozenset(node.name for node in FIVE.nodes)), absent=None)
    monkeypatch.setattr(remove, "examine", examine)
    return result


async def may_leave(held, missing=None):
    roles, cluster = [ROLES["frr"], ROLES["incus"]], cluster_of(FIVE)
    first, _ = next(RemoveHost(NODE, missing=missing).parts(roles, cluster, held))
    return await Parts(session(cluster, roles=roles), [first]).run()


@pytest.mark.parametrize(
    ("held", "missing", "absent"),
    [(ROUTING, None, []), ({}, SILENT, ["silent"]), ({}, None, ["the host was already removed"])],
)
async def test_only_a_host_that_serves_is_examined(examination, held, missing, absent):
    assert (await may_leave(held, missing)).ok
    assert [error.message for error in examination.absent.values()] == absent


async def test_a_host_stays_if_the_cluster_would_not_survive_its_loss(examination):
    examination.facts = replace(examination.facts, uplinks=frozenset({NODE.name}))
    assert not (await may_leave(ROUTING)).ok


def with_late_host(facts):
    return replace(facts, late=frozenset({"node1"}), unchecked=frozenset({"node1"}))


async def test_a_host_that_answers_late_is_asked_again(examination, monkeypatch):
    answers = [with_late_host(examination.facts), examination.facts]

    async def examine(*_arguments, **_options):
        return SimpleNamespace(facts=answers.pop(0))

    monkeypatch.setattr(remove, "examine", examine)
    assert (await may_leave(ROUTING)).ok
    assert answers == []


async def test_a_host_stays_while_another_keeps_answering_late(examination, monkeypatch):
    examination.facts = with_late_host(examination.facts)
    monkeypatch.setattr(remove, "BUSY", 0)
    with pytest.raises(RefusedError, match="node1 answered too slowly") as refusal:
        await remove.blockers([], NODE, cluster_of(FIVE), {})
    assert "less busy" in refusal.value.advice


async def test_every_role_can_give_a_reason_to_keep_a_host(examination, monkeypatch):
    async def too_few_copies(_node, _cluster):
        return ["too few hosts for the copies"]

    layer = SimpleNamespace(offers=SimpleNamespace(blockers=too_few_copies))
    monkeypatch.setattr(remove, "providers", lambda *_: [layer])
    assert await remove.blockers([], NODE, cluster_of(FIVE), {}) == ["too few hosts for the copies"]


def test_a_host_without_anything_to_drain_is_not_evacuated():
    roles = list(ROLES.values())
    held = {one.name: ["a service"] for one in providers(roles, Maintenance) if not one.offers.drain}
    _, (second, _), *_, (_, rest) = RemoveHost(NODE).parts(roles, cluster_of(FIVE), held)
    assert ids(second) == ids(remove.clear_steps(roles, NODE))
    assert list(rest.hosts) == ["node1", "node2", "node3", "node5"]


class TwoParts(RemoveHost):
    """A removal of two parts with one command each. `holds` records what the run has found on the host."""

    holds = None

    def parts(self, roles, cluster, holds):
        self.holds = holds
        for word in ("check", "clear"):

            async def action(_node, host, _cluster, word=word):
                await host.run([word], reason="the host leaves")

            yield [host_step(cluster.first_node, word, action)], cluster


async def run(operation, topology=FIVE, *, unreachable=(), status=0):
    """Return the report of the operation, and the commands that have run on the first host."""
    hosts = [FakeHost(node.name).on("*", "/x\n").on("check", status=status) for node in topology.nodes]
    cluster = cluster_of(topology, [host for host in hosts if host.name not in unreachable])
    return await operation.run(session(cluster, roles=[ROLES["frr"]])), hosts[0].ran


async def test_nothing_is_cleared_after_a_failed_check():
    report, ran = await run(TwoParts(NODE), status=1)
    assert (report.ok, ran, report.notes) == (False, ["check"], ())


@pytest.mark.parametrize(("missing", "holds"), [(None, ["frr"]), (SILENT, [])])
async def test_only_a_host_that_answers_is_asked_what_it_holds(missing, holds):
    operation = TwoParts(NODE, missing=missing)
    report, ran = await run(operation, unreachable=[NODE.name] if missing else [])
    assert (report.ok, ran, list(operation.holds)) == (True, ["check", "clear"], holds)


@pytest.mark.parametrize(("missing", "unreachable"), [(None, NODE.name), (None, "node2"), (SILENT, "node2")])
async def test_nothing_runs_if_a_host_has_become_unreachable_since_the_question(missing, unreachable):
    with pytest.raises(HostError, match="has become unreachable") as failure:
        await run(TwoParts(NODE, missing=missing), unreachable=[unreachable])
    assert failure.value.host == unreachable


@pytest.mark.parametrize(
    ("topology", "more_advice"),
    [
        (FIVE, []),
        (layout(5, {1, 2, 3}), []),
        (layout(5, {1, 2, 4}), ["replace node4 in `voters` with another host, and run bootstrap"]),
        (replace(FIVE, monitoring=True), ["then run bootstrap to update the hosts' copy of it"]),
    ],
    ids=["all vote", "no voter", "a voter", "the hosts have the topology"],
)
async def test_the_owner_is_told_which_edits_remain(topology, more_advice):
    report, _ = await run(TwoParts(topology.nodes[3]), topology)
    (note,) = report.notes
    assert note.split("; ")[1:] == more_advice
