"""Who is taken over, in which order of steps, and when a host may write again."""

import json
import sqlite3
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from meshctl.roles.healing.agent.facts import KEYS, Record
from meshctl.roles.healing.agent.instances import inventory
from meshctl.roles.healing.agent.loop import EVERY, Agent
from meshctl.roles.healing.agent.watch import Watch

FENCE = "10.50.1.3:0/0"


class World:
    """The daemons of three hosts; `web` and `db` run on node3."""

    def __init__(self):
        self.database = sqlite3.connect(":memory:")
        self.database.executescript(Path(__file__).with_name("incus.sql").read_text())
        self.now, self.keys, self.blocklist, self.done = 1e6, {}, set(), []
        self.osd_up, self.locked, self.neighbours, self.failing = True, False, True, set()

    def agent(self, number):
        watch = Watch(1)
        watch.running = watch.date = lambda: self.now
        return Agent(f"node{number}", f"10.50.1.{number}", self, watch, lambda: self.locked, ovn=["6641"])

    def passes(self, seconds, *agents):
        failures = set()
        for _ in range(seconds // EVERY):
            self.now += EVERY
            for agent in agents:
                try:
                    agent.look()
                except OSError as error:
                    failures.add(str(error))
        assert failures <= self.failing

    def node3(self, *, up):
        self.osd_up = up
        self.database.execute("UPDATE nodes SET heartbeat = ? WHERE id = 3", ["2999-01-01" if up else "2000-01-01"])

    def does(self, what, *, change=True):
        if what in self.failing:
            raise OSError(what)
        self.done += [what] * change

    def sql(self, *statements):
        self.does("sql", change=False)
        return [self.database.execute(one).fetchall() for one in statements]

    def incus(self, method, path, body=None, seconds=0):
        name, target = urlsplit(path).path.split("/")[3], parse_qs(urlsplit(path).query).get("target")
        if target:
            self.does(f"{name} to {target[0]}")
            self.database.execute("UPDATE instances SET node_id = ? WHERE name = ?", [target[0][-1], name])
        elif method == "PUT":
            self.does(f"start {name}")
        elif method == "POST":
            self.does(body["action"])
            self.sql("UPDATE nodes SET state = 0")
        return {"status": "Stopped"}

    def ceph(self, *commands):
        self.does("ceph", change=False)
        for one in commands:
            self.keys |= {one["key"]: one["val"]} if "val" in one else {}
            if "addr" in one:
                self.does(f"blocklist {one['blocklistop']}")
                self.blocklist = {one["addr"]} if one["blocklistop"] == "add" else set()
        osd = {"osd": 2, "up": self.osd_up, "in": 1, "public_addr": "10.50.1.3:6800/1"}
        told = {
            "osd dump": {"osds": [osd], "blocklist": self.blocklist},
            "config-key dump": dict(self.keys),
            "status": {"quorum_names": ["node3"], "pgmap": {"pgs_by_state": [{"state_name": "active+clean"}]}},
            "mon dump": {"mons": [{"name": "node3"}]},
        }
        return [told.get(one["prefix"]) for one in commands]

    ran = ()

    def run(self, *argv, seconds=0):
        self.ran = (*self.ran, " ".join(argv))
        if "--on-ceph" in argv:
            self.does("release")
        return "connected"

    def reaches(self, _address):
        return self.neighbours


TAKEN = ["blocklist add", "web to node1", "start web", "db to node2", "start db"]


@pytest.fixture
def world():
    made = World()
    made.others = [made.agent(1), made.agent(2)]
    made.passes(6, *made.others)
    made.node3(up=False)
    yield made
    made.database.close()


@pytest.fixture
def returned(world):
    world.passes(30, *world.others)
    world.done.clear()
    world.node3(up=True)
    return world


def test_the_fence_comes_first_and_instances_start_by_priority(world):
    world.passes(600, *world.others)
    assert world.done == TAKEN
    assert world.sql("SELECT DISTINCT value FROM instances_config WHERE key LIKE '%origin'") == [[("node3",)]]


@pytest.mark.parametrize("step", TAKEN)
def test_another_agent_continues_after_any_step_that_failed(world, step):
    world.failing = {step}
    world.passes(90, *world.others)
    assert world.done[:1] in ([], TAKEN[:1])
    world.failing = set()
    world.passes(300, world.agent(1))
    assert sorted(one for one in world.done if " to " not in one) == ["blocklist add", "start db", "start web"]
    assert len(json.loads(world.keys[f"{KEYS}node3"])["losses"]) == 1


@pytest.mark.parametrize("reason", ["osd_up", "locked", "its agent", "evacuated", "nothing ran"])
def test_a_host_is_left_alone(world, reason):
    world.osd_up, world.locked = reason == "osd_up", reason == "locked"
    changes = {"evacuated": "UPDATE nodes SET state = 2 WHERE id = 3", "nothing ran": "DELETE FROM instances_config"}
    world.sql(changes.get(reason, ""))
    world.passes(600, *[world.agent(3)] * (reason == "its agent"), *world.others)
    assert world.done == []


def test_every_host_avoids_ovn_on_one_that_is_down_until_an_operator_works(world):
    world.passes(60, agent := world.agent(2))
    refusing, ending = world.ran
    assert "ip daddr 10.50.1.3 tcp dport { 6641 } reject" in refusing
    assert ending == "ss -Ktn dst 10.50.1.3:6641"
    world.locked = True
    world.passes(60, agent)
    assert [one.endswith("delete table inet meshctl-healing") for one in world.ran[2:]] == [True]


def test_a_host_may_boot_more_slowly_than_the_others(world):
    world.passes(170, booted := world.agent(1))
    assert world.done == []
    world.passes(30, booted)
    assert world.done == TAKEN


@pytest.mark.parametrize(
    ("device", "mode", "moves"),
    [
        (("root", 2, "pool", "local"), "migrate", False),
        (("data", 2, "pool", "remote"), "auto", True),
        (("data", 2, "pool", "remote"), "stop", False),
        (("data", 2, "source", "/srv"), "auto", False),
        (("data", 2, "source", "/srv"), "live-migrate", True),
        (("eth0", 1, "parent", "br0"), "auto", False),
        (("gpu", 6, "pci", "1"), "auto", False),
    ],
)
def test_what_needs_its_host_stays(world, device, mode, moves):
    world.database.execute("INSERT INTO instances_devices VALUES (1, 1, ?, ?)", device[:2])
    world.database.execute("INSERT INTO instances_devices_config VALUES (1, ?, ?)", device[2:])
    world.database.execute("INSERT INTO profiles_config VALUES (1, 'cluster.evacuate', ?)", [mode])
    assert ("db" in [one.name for one in inventory(world).movable("node3")]) is moves


def test_an_instance_stays_in_its_group(world):
    world.sql("INSERT INTO instances_config VALUES (2, 'volatile.cluster.group', 'fast')")
    world.passes(30, *world.others)
    assert "web to node2" in world.done


def test_the_fence_stays_while_a_disk_is_open_and_instances_wait_for_the_osds(returned):
    returned.failing, returned.osd_up = {"release"}, False
    returned.passes(600, own := returned.agent(3), *returned.others)
    assert (own.state[0], returned.blocklist) == ("fenced", {FENCE})
    returned.failing = set()
    returned.passes(600, own, *returned.others)
    assert (own.state, returned.done) == (("returning", "down: osd.2"), ["release", "blocklist rm"])
    returned.osd_up = True
    returned.passes(60, own, *returned.others)
    assert (own.state[0], returned.done[2:]) == ("watching", ["restore"])


def test_a_restoration_that_fails_leaves_instances_running_and_is_tried_ever_more_rarely(returned):
    returned.failing = {"restore"}
    returned.passes(1800, own := returned.agent(3))
    assert (own.state, returned.done[2:]) == (("returning", "restore"), ["start web", "start db"] * 3)


def test_a_host_that_an_operator_has_fenced_stays_so(returned):
    returned.keys.clear()
    returned.passes(600, returned.agent(3))
    assert returned.done == []


def test_so_does_one_that_is_removed_while_it_closes_its_disks(returned):
    returned.run = lambda *_, **__: returned.keys.clear() or ""
    returned.failing = {"an operator has removed this host meanwhile"}
    returned.passes(600, returned.agent(3))
    assert returned.blocklist == {FENCE}


def test_a_host_that_flaps_stays_out(returned):
    returned.ceph(Record(out=True, losses=(1, 2, 3)).keeping("node3"))
    returned.passes(600, own := returned.agent(3))
    assert (own.state[0], returned.done) == ("flapping", ["release", "blocklist rm"])


@pytest.mark.parametrize(
    ("neighbours", "locked", "done"), [(False, False, ["release"]), (True, False, []), (False, True, [])]
)
def test_only_a_host_that_is_alone_ends_its_instances(world, neighbours, locked, done):
    world.failing, world.neighbours, world.locked = {"sql", "ceph"}, neighbours, locked
    world.passes(18, world.others[0])
    assert world.done == []
    world.passes(600, world.others[0])
    assert world.done == done
