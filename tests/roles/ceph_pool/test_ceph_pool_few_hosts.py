"""Pools on fewer hosts than copies.

A single host keeps its copies on different disks, until each copy can have a host of its own. Two hosts with a witness
keep two copies each if they have the disks for it.
"""

from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd.shrinking import replica_blockers
from meshctl.roles.ceph_pool import changes, copies, parse
from meshctl.roles.ceph_pool.parse import FIRST_HOST, PAIRED, Placement, Pool, PoolState, Rule
from meshctl.topology import Disk
from meshctl.topology.cephpools import pools
from tests.roles import golden

EXAMPLE, WITNESSED = golden.topology("triangle"), golden.topology("witness")
RULES = {
    "replicated_rule": Rule(0, Placement("", "host")),
    "any_first_host": Rule(1, Placement("", FIRST_HOST)),
    "any_two_per_host": Rule(2, Placement("", PAIRED)),
}
ONE = Pool(1, 1, frozenset({"rbd"}))
TWO = Pool(2, 1, frozenset({"rbd"}), rule=1, by_disk=True)
THREE = replace(TWO, size=3, min_size=2)
TWO_BY_HOST = Pool(2, 1, frozenset({"rbd"}))
FOUR = Pool(4, 2, frozenset({"rbd"}), rule=2, paired=True)


def with_disks(*counts, replicas=None):
    nodes = (
        replace(node, disks=tuple(Disk(path=f"/dev/sd{letter}") for letter in "bcde"[:count]))
        for node, count in zip(EXAMPLE.nodes, counts, strict=False)
    )
    return replace(EXAMPLE, nodes=tuple(nodes), ceph=EXAMPLE.ceph.model_copy(update={"replicas": replicas}))


def witnessed(*counts, witness=True, replicas=None, osds=1):
    nodes = (
        replace(node, disks=tuple(Disk(path=f"/dev/sd{x}", osds=osds) for x in "bcd"[:n]), witness=witness and not n)
        for node, n in zip(WITNESSED.nodes, counts, strict=True)
    )
    return replace(WITNESSED, nodes=tuple(nodes), ceph=WITNESSED.ceph.model_copy(update={"replicas": replicas}))


def commands(topology, current=None):
    every, seen = pools(topology), PoolState({"incus": current} if current else {}, RULES)
    copies.refuse_fewer("node1", topology, every, seen.pools)
    batches = changes.rounds(list(changes.pool_changes(topology, every[0], every, seen)))
    return [command for batch in batches for command in batch]


@pytest.mark.parametrize(
    ("topology", "size", "rule"),
    [
        (with_disks(1), 1, None),
        (with_disks(2), 2, "any_first_host"),
        (with_disks(4), 3, "any_first_host"),
        (witnessed(2, 3, 0), 4, "any_two_per_host"),
        (witnessed(2, 1, 0), 2, None),
        (witnessed(1, 1, 0, osds=2), 2, None),
        (witnessed(2, 2, 0, replicas=2), 2, None),
        (witnessed(2, 2, 0, witness=False), 2, None),
    ],
)
def test_the_copies_of_a_new_pool(topology, size, rule):
    creation = commands(topology)[0]
    assert (creation["size"], creation.get("rule")) == (size, rule)


@pytest.mark.parametrize(
    ("topology", "current", "expected"),
    [
        (with_disks(3), THREE, ""),
        (with_disks(3), TWO, "size=3 min_size=2"),
        (with_disks(3), ONE, ""),
        (with_disks(3, replicas=2), ONE, "size=2 crush_rule=any_first_host"),
        (with_disks(3, replicas=2), replace(ONE, size=2, rule=7), ""),
        (with_disks(2, 2), TWO, "crush_rule=replicated_rule"),
        (with_disks(3, 1), THREE, ""),
        (with_disks(3, 1, 1), THREE, "crush_rule=replicated_rule"),
        (with_disks(2, 1, 1), TWO, "size=3 min_size=2 crush_rule=replicated_rule"),
        (witnessed(2, 2, 0), FOUR, ""),
        (witnessed(2, 2, 0, witness=False), FOUR, ""),
        (witnessed(2, 2, 0), TWO_BY_HOST, ""),
        (witnessed(2, 2, 0, replicas=4), TWO_BY_HOST, "size=4 min_size=2 crush_rule=any_two_per_host"),
        (witnessed(2, 2, 0, replicas=4), replace(TWO_BY_HOST, size=4, min_size=2), "crush_rule=any_two_per_host"),
        (witnessed(2, 2, 0, replicas=4), replace(TWO_BY_HOST, size=4, min_size=2, rule=7), ""),
        (witnessed(2, 2, 0, replicas=2), FOUR, "crush_rule=replicated_rule size=2 min_size=1"),
        (witnessed(2, 2, 1), FOUR, "crush_rule=replicated_rule size=3"),
        (witnessed(2, 2, 1, replicas=4), FOUR, ""),
    ],
)
def test_an_existing_pool_changes_in_a_safe_order(topology, current, expected):
    assert " ".join(f"{one['var']}={one['val']}" for one in commands(topology, current)) == expected


@pytest.mark.parametrize(
    ("current", "message"), [(THREE, "there are only 2 disks"), (replace(ONE, size=2), "only 1 host has disks")]
)
def test_deleting_a_disk_or_a_host_never_lowers_the_protection(current, message):
    with pytest.raises(RefusedError, match=message):
        commands(with_disks(2), current)


def test_only_a_single_host_may_give_up_a_disk_in_favour_of_its_others():
    staying = {0: "node1", 1: "node1"}
    assert not list(replica_blockers(with_disks(2), {"incus": 2}, staying, one_host=True))
    assert list(replica_blockers(with_disks(2), {"incus": 3}, staying, one_host=True))
    assert list(replica_blockers(with_disks(2, 0), {"incus": 2}, staying))


def test_each_of_two_hosts_must_keep_two_disks():
    with pytest.raises(RefusedError, match="incus keeps 4"):
        commands(witnessed(2, 1, 0), FOUR)
    three = {0: "node1", 1: "node1", 2: "node2"}
    assert list(replica_blockers(witnessed(2, 1, 0), {"incus": 4}, three))
    assert not list(replica_blockers(witnessed(2, 2, 0), {"incus": 4}, three | {3: "node2"}))


@pytest.mark.parametrize(("name", "domain"), [("any_first_host", FIRST_HOST), ("any_osd", "osd")])
def test_the_name_tells_meshctls_rule_from_the_owners(name, domain):
    steps = '[{"op": "take", "item_name": "default"}, {"op": "choose_firstn", "type": "osd"}, {"op": "emit"}]'
    found = parse.rules(f'[{{"rule_name": "{name}", "rule_id": 1, "steps": {steps}}}]')
    assert found[name].placement == Placement("", domain)
