"""Two hosts with a witness keep two copies each if they have the disks for it."""

from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd.shrinking import replica_blockers
from meshctl.roles.ceph_pool import changes, copies
from meshctl.roles.ceph_pool.parse import PAIRED, Placement, Pool, PoolState, Rule
from meshctl.topology import Disk
from meshctl.topology.cephpools import pools
from tests.roles import golden

EXAMPLE = golden.topology("witness")
RULES = {"replicated_rule": Rule(0, Placement("", "host")), "any_two_per_host": Rule(1, Placement("", PAIRED))}
TWO = Pool(2, 1, frozenset({"rbd"}))
FOUR = Pool(4, 2, frozenset({"rbd"}), rule=1, paired=True)


def with_disks(*counts, witness=True, replicas=None, osds=1):
    nodes = (
        replace(node, disks=tuple(Disk(path=f"/dev/sd{x}", osds=osds) for x in "bcd"[:n]), witness=witness and not n)
        for node, n in zip(EXAMPLE.nodes, counts, strict=True)
    )
    return replace(EXAMPLE, nodes=tuple(nodes), ceph=EXAMPLE.ceph.model_copy(update={"replicas": replicas}))


def commands(topology, current=None):
    every, seen = pools(topology), PoolState({"incus": current} if current else {}, RULES)
    copies.refuse_fewer("node1", topology, every, seen.pools)
    batches = changes.rounds(list(changes.pool_changes(topology, every[0], every, seen)))
    return [command for batch in batches for command in batch]


@pytest.mark.parametrize(
    ("topology", "size", "rule"),
    [
        (with_disks(2, 3, 0), 4, "any_two_per_host"),
        (with_disks(2, 1, 0), 2, None),
        (with_disks(1, 1, 0, osds=2), 2, None),
        (with_disks(2, 2, 0, replicas=2), 2, None),
        (with_disks(2, 2, 0, witness=False), 2, None),
    ],
)
def test_the_copies_of_a_new_pool(topology, size, rule):
    creation = commands(topology)[0]
    assert (creation["size"], creation.get("rule")) == (size, rule)


@pytest.mark.parametrize(
    ("topology", "current", "expected"),
    [
        (with_disks(2, 2, 0), FOUR, ""),
        (with_disks(2, 2, 0, witness=False), FOUR, ""),
        (with_disks(2, 2, 0), TWO, ""),
        (with_disks(2, 2, 0, replicas=4), TWO, "size=4 min_size=2 crush_rule=any_two_per_host"),
        (with_disks(2, 2, 0, replicas=4), replace(TWO, size=4, min_size=2), "crush_rule=any_two_per_host"),
        (with_disks(2, 2, 0, replicas=4), replace(TWO, size=4, min_size=2, rule=7), ""),
        (with_disks(2, 2, 0, replicas=2), FOUR, "crush_rule=replicated_rule size=2 min_size=1"),
        (with_disks(2, 2, 1), FOUR, "crush_rule=replicated_rule size=3"),
        (with_disks(2, 2, 1, replicas=4), FOUR, ""),
    ],
)
def test_an_existing_pool_changes_in_a_safe_order(topology, current, expected):
    assert " ".join(f"{one['var']}={one['val']}" for one in commands(topology, current)) == expected


def test_each_host_must_keep_two_disks():
    with pytest.raises(RefusedError, match="incus keeps 4"):
        commands(with_disks(2, 1, 0), FOUR)
    three = {0: "node1", 1: "node1", 2: "node2"}
    assert list(replica_blockers(with_disks(2, 1, 0), {"incus": 4}, three))
    assert not list(replica_blockers(with_disks(2, 2, 0), {"incus": 4}, three | {3: "node2"}))
