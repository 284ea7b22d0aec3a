"""The default profile limits live migrations to a share of the slowest cable."""

import json

import pytest

from meshctl.roles.instances import migration_limit
from meshctl.services.incus.virtualization import START_COMMANDS, migration_command
from tests.clusters import cluster_of
from tests.roles import golden

FOR_10_GBIT, FOR_1_GBIT = migration_command(875_000_000), migration_command(87_500_000)


async def new_value(present="", *, speeds=("10000",) * 3, project=(), topology="triangle"):
    cluster = cluster_of(golden.topology(topology))
    for host, answer in zip(cluster.hosts.values(), speeds, strict=True):
        host.on("cat -- /sys/class/net/*", answer)
    config = {START_COMMANDS: present} if present else {}
    cluster.leader.on("incus query */1.0/profiles/default", json.dumps({"config": config}))
    cluster.leader.on("incus query */1.0/projects/default", json.dumps({"config": dict(project)}))
    return await migration_limit.read_change(cluster.leader, cluster)


async def test_the_limit_is_set_once():
    assert await new_value() == FOR_10_GBIT
    assert await new_value(FOR_10_GBIT) is None


async def test_the_limit_follows_the_slowest_cable():
    assert await new_value(FOR_10_GBIT, speeds=("10000", "10000", "1000")) == FOR_1_GBIT


async def test_a_cable_without_a_link_changes_nothing():
    assert await new_value(FOR_10_GBIT, speeds=("-1", "10000", "10000")) is None
    assert await new_value(FOR_10_GBIT, speeds=("-1",) * 3) is None


async def test_neither_a_witness_nor_the_reserve_path_through_the_lan_counts():
    assert await new_value(speeds=("10000\n1000", "10000\n1000", "100"), topology="witness") == FOR_10_GBIT


@pytest.mark.parametrize(
    "present",
    [
        '[{"execute": "migrate-set-parameters", "arguments": {"max-bandwidth": 5}}]',
        FOR_1_GBIT.removesuffix("]") + ', {"execute": "query-status"}]',
    ],
)
async def test_the_owners_commands_are_kept(present):
    assert await new_value(present) is None


async def test_a_restricted_project_must_not_have_the_key():
    assert await new_value(project={"restricted": "true"}) is None
    assert await new_value(FOR_10_GBIT, project={"restricted": "true"}) == ""
