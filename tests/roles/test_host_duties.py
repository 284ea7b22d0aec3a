"""Voters, witnesses and hosts without instances get only their own services."""

import json
from dataclasses import replace

import pytest

from meshctl.condition.margin import Facts, may_fail
from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.operations.recover import survey
from meshctl.operations.remove import refuse_needed_host
from meshctl.roles.ceph_config.role import CephConfigRole
from meshctl.roles.monitoring.rules import alerts, watchers
from meshctl.roles.ovn.databases import central_options, databases
from meshctl.roles.preflight.checks import memory_needed
from meshctl.services.incus.member_duties import assign_gateway_roles, configure_scheduling
from meshctl.services.voters import refuse_unsafe_change, why_still_needed
from meshctl.topology.duties import manager_hosts
from meshctl.topology.lint.capacity import voter_count
from tests.clusters import cluster_of
from tests.roles import golden

WITNESSED, FIVE = golden.topology("witness"), golden.topology("five")


def voting(*ids):
    return replace(FIVE, nodes=tuple(replace(node, voter=node.id in ids) for node in FIVE.nodes))


def names(*ids):
    return {f"node{one}" for one in ids}


def incus_with(gateways=(), config=None):
    members = [
        {
            "server_name": f"node{n}",
            "status": "Online",
            "url": "",
            "roles": ["ovn-chassis"] * (n in gateways),
            "config": config,
        }
        for n in (1, 2, 3)
    ]
    return FakeHost("node1").on("incus query */cluster/members*", json.dumps(members)).on("incus cluster *")


def test_clients_and_alerts_know_only_the_voters():
    topology = voting(2, 3, 4)
    first = topology.nodes[0]
    assert b"members = node2,node3,node4\n" in CephConfigRole(topology).render(first)["/etc/ceph/ceph.conf"].content
    assert databases(topology)[0].clients(topology) == ",".join(f"ssl:{n.loopback}:6641" for n in FIVE.nodes[1:4])
    assert central_options(topology, first) == []
    assert alerts(topology)["no-majority"]["when"].endswith('host=~"node2|node3|node4"}) <= 1')


def test_a_witness_runs_no_large_daemons():
    assert manager_hosts(WITNESSED) == watchers(WITNESSED) == WITNESSED.nodes[:2]
    assert memory_needed(WITNESSED, WITNESSED.nodes[2]) == 750 << 20


def test_the_suggested_voters_include_the_witness():
    topology = replace(FIVE, nodes=(*FIVE.nodes, replace(WITNESSED.nodes[2], name="small")))
    ((_, text),) = voter_count(topology)
    assert text.endswith("`voters: [node1, node2, node3, node4, small]`")


def test_unsafe_changes_of_the_voters_are_refused():
    refuse_unsafe_change(voting(3, 4, 5), names(1, 2, 3))
    with pytest.raises(RefusedError, match="fewer than three"):
        refuse_unsafe_change(voting(1, 2), names(1, 2, 3))
    with pytest.raises(RefusedError, match="all voters would be replaced"):
        refuse_unsafe_change(voting(3, 4, 5), names(1, 2))


def test_a_former_voter_waits_for_its_successor_and_for_a_majority():
    topology, former = voting(2, 3, 4), FIVE.nodes[0]
    assert why_still_needed(topology, former, names(1, 2, 3), 3) == "not in the quorum: node4"
    assert why_still_needed(topology, former, names(1, 2, 3, 4), 7) == "only 3 of 7 voters would be left"
    assert why_still_needed(topology, former, names(1, 2, 3, 4), 4) == ""


def test_one_of_three_voters_is_removed_only_if_it_is_lost():
    topology = voting(1, 2, 3)
    refuse_needed_host(topology, topology.nodes[4], running=True)
    refuse_needed_host(topology, topology.nodes[0], running=False)
    with pytest.raises(RefusedError) as raised:
        refuse_needed_host(topology, topology.nodes[0], running=True)
    assert "`voters: [node2, node3, node4]`" in raised.value.advice


@pytest.mark.parametrize("topology", [WITNESSED, voting(1, 2, 4)])
async def test_only_a_voter_with_data_can_recover(topology):
    with pytest.raises(RefusedError, match="no voter with data"):
        await survey([], cluster_of(topology, [FakeHost("node3")]))


def test_the_last_host_for_instances_may_not_fail():
    topology = replace(FIVE, nodes=tuple(replace(node, runs_instances=node.id < 3) for node in FIVE.nodes))
    assert not may_fail(Facts(topology, frozenset(names(1, 2, 3, 4, 5))), "node2")
    assert [one.about for one in may_fail(Facts(topology, frozenset(names(2, 3, 4, 5))), "node2")] == ["instances"]


@pytest.mark.parametrize(
    ("topology", "gateways", "extend", "expected"),
    [
        (FIVE, (), True, []),
        (WITNESSED, (), False, ["add node1", "add node2"]),
        (WITNESSED, (1, 2, 3), False, ["remove node3"]),
        (FIVE, (1, 2), False, []),
        (FIVE, (1, 2), True, ["add node3"]),
    ],
)
async def test_gateway_roles(topology, gateways, extend, expected):
    host = incus_with(gateways)
    await assign_gateway_roles(topology, host, extend=extend)
    assert host.ran == [f"incus cluster role {one} ovn-chassis" for one in expected]


async def test_only_meshctls_own_scheduler_setting_is_undone():
    manual = {"scheduler.instance": "manual"}
    for config, count in ((manual, 0), (manual | {"user.meshctl.instances": "false"}, 1)):
        host = incus_with(config=config)
        await configure_scheduling(FIVE.nodes[0], host)
        assert len(host.ran) == count
