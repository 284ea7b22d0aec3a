"""The catalog has the stopped instances of a member that does not answer, and the snapshots of all its instances."""

import json
import sqlite3
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from meshctl.agent import database
from meshctl.backup.incus import catalog
from meshctl.backup.incus.snapshot_groups import Failures, take_snapshots
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost

SCHEMAS = Path(__file__).parents[2] / "agent/data"
ROWS = """
INSERT INTO projects (id, name, description) VALUES (1, 'default', '');
INSERT INTO storage_pools (id, name, driver, description) VALUES (1, 'remote', 'ceph', '');
INSERT INTO instances (id, node_id, name, architecture, type, creation_date, description, project_id)
VALUES (1, 3, 'cold', 2, 0, '2027-01-01T00:00:00Z', 'an archive', 1), (2, 3, 'hot', 2, 0, 0, '', 1);
INSERT INTO instances_config (instance_id, key, value)
VALUES (1, 'user.note', 'own'), (1, 'volatile.last_state.power', 'STOPPED'),
(2, 'volatile.last_state.power', 'RUNNING');
INSERT INTO instances_devices (id, instance_id, name, type) VALUES (1, 1, 'root', 2);
INSERT INTO instances_devices_config (instance_device_id, key, value) VALUES (1, 'path', '/'), (1, 'pool', 'remote');

INSERT INTO profiles (id, name, description, project_id) VALUES (1, 'small', '', 1), (2, 'default', '', 1);
INSERT INTO instances_profiles (instance_id, profile_id, apply_order) VALUES (1, 1, 2), (1, 2, 1), (2, 2, 1);
INSERT INTO profiles_config (profile_id, key, value)
VALUES (1, 'limits.cpu', '1'), (2, 'limits.cpu', '8'), (2, 'user.note', 'profile');
INSERT INTO profiles_devices (id, profile_id, name, type) VALUES (1, 2, 'root', 2), (2, 2, 'eth0', 1);
INSERT INTO profiles_devices_config (profile_device_id, key, value)
VALUES (1, 'path', '/'), (1, 'pool', 'local'), (1, 'size', '1GiB'), (2, 'network', 'lan');

INSERT INTO instances_snapshots (id, instance_id, name, creation_date, description)
VALUES (1, 1, 'second', '2027-01-03', ''), (2, 1, 'first', '2027-01-02', ''), (3, 2, 'daily', '2027-01-02', '');
INSERT INTO instances_snapshots_config (instance_snapshot_id, key, value) VALUES (2, 'user.note', 'old');
INSERT INTO storage_volumes (id, name, storage_pool_id, type, description, project_id)
VALUES (1, 'cold', 1, 0, '', 1), (2, 'hot', 1, 0, '', 1), (3, 'attic', 1, 2, '', 1);
INSERT INTO storage_volumes_snapshots (id, storage_volume_id, name, description)
VALUES (11, 1, 'first', ''), (12, 2, 'daily', ''), (13, 3, 'weekly', '');
INSERT INTO storage_volumes_snapshots_config (storage_volume_snapshot_id, key, value) VALUES (13, 'size', '64MiB');
"""


def placeholder(name):
    """Return what `instancesGet` in cmd/incusd/instances_get.go lists for an instance of an offline member."""
    return {"name": name, "status": "Error", "location": "node3", "type": "container", "config": None}


@dataclass
class Member(FakeHost):
    """A member of Incus that answers SQL from a real schema. It has no answer to a request for snapshots."""

    connection: sqlite3.Connection | None = None

    def __post_init__(self):
        self.on("incus query *", "[]").on("*/snapshots*", status=1, stderr="Error: no route to host")
        self.on("*/1.0/projects?*", json.dumps([{"name": "default", "config": {}}]))
        pool = {"name": "remote", "driver": "ceph", "status": "Created", "config": {}, "locations": [], "used_by": []}
        self.on("*/1.0/storage-pools?recursion*", json.dumps([pool]))
        self.on("*/volumes/custom?recursion*", json.dumps([{"name": "attic", "content_type": "filesystem"}]))
        self.on("*/1.0/instances?recursion*", json.dumps([placeholder("cold"), placeholder("hot")]))

    async def query(self, argv, **options):
        if argv[-1] != "/internal/sql":
            return await super().query(argv, **options)
        rows = list(self.connection.execute(json.loads(argv[-2])["query"]))
        return Result(tuple(argv), 0, json.dumps({"Results": [{"rows": rows or None}]}), "")


@pytest.fixture(params=database.TESTED)
def host(request):
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript((SCHEMAS / f"incus-{request.param}-global.sql").read_text() + ROWS)
        yield Member(connection=connection)


async def test_a_stopped_instance_gets_its_settings_and_those_of_its_profiles(host):
    (cold,) = (one for one in await catalog.list_for_backup(host) if one.name == "cold")
    assert (cold.pool, cold.body["status"], cold.body["profiles"]) == ("remote", "Stopped", ["default", "small"])
    assert (cold.body["architecture"], cold.body["created_at"]) == ("x86_64", "2027-01-01T00:00:00Z")
    assert cold.body["config"] == {"user.note": "own", "volatile.last_state.power": "STOPPED"}
    assert cold.body["expanded_config"] == cold.body["config"] | {"limits.cpu": "1"}
    assert cold.body["devices"] == {"root": {"type": "disk", "path": "/", "pool": "remote"}}
    assert cold.body["expanded_devices"] == cold.body["devices"] | {"eth0": {"type": "nic", "network": "lan"}}


async def test_an_instance_that_may_still_run_gets_no_snapshot(host):
    taken, failures = [], Failures()

    async def take(items):
        taken.extend(one.name for one in items)

    await take_snapshots(host, [one for one in await catalog.list_for_backup(host) if one.images], take, failures)
    assert taken == ["attic", "cold"]
    assert [(one.name, "may still run" in error.message) for one, error in failures.items()] == [("hot", True)]


async def test_the_snapshots_on_a_lost_member_do_not_cost_the_catalog(host):
    snapshots = {one.name: one.body["snapshots"] for one in await catalog.list_with_snapshots(host) if one.images}
    assert {name: [(one["name"], one["config"]) for one in own] for name, own in snapshots.items()} == {
        "attic": [("weekly", {"size": "64MiB"})],
        "cold": [("first", {"user.note": "old"}), ("second", {})],
        "hot": [("daily", {})],
    }
