"""The route watch marks a host's OSDs down only if no host can reach it, and no data would become unavailable."""

import json
from collections import defaultdict
from contextlib import suppress

import pytest

from meshctl.agent import verdict
from meshctl.agent.ceph_keys import ADMIN
from meshctl.agent.failover.beacons import UNRELIABLE
from meshctl.agent.failover.loop import EVERY, STABLE, RouteWatch
from meshctl.agent.failover.peer import Peer
from meshctl.agent.healing.loop import Agent
from tests.fakes.system import SimulatedSystem

NAMES = ("node1", "node2", "node3")
ADDRESSES = {name: f"10.50.1.{name[-1]}" for name in NAMES}


class World:
    """Three hosts with one OSD each. `routes` and `links` hold the pairs (from, to) that work."""

    def __init__(self, root, delay=10):
        self.now, self.keys, self.effects, self.noup = 1e6, {}, [], set()
        self.routes = {(one, other) for one in NAMES for other in NAMES if one != other}
        self.links, self.up, self.quorum = set(self.routes), set(NAMES), set(NAMES)
        self.flags, self.min_size, self.skew, self.locked = "sortbitwise", 2, {}, False
        self.electing = False
        self.inboxes, self.requests = defaultdict(list), defaultdict(list)
        self.watches = {name: self.watch(name, root, delay) for name in NAMES}
        self.passes(1)

    def watch(self, name, root, delay, key="secret"):
        for directory in ("run/ceph", "run/meshctl-ceph-failover", "etc/ceph"):
            (root / directory).mkdir(parents=True, exist_ok=True)
        (root / f"run/ceph/ceph-mon.{name}.asok").touch()
        (root / ADMIN[1:]).write_text(f"[client.admin]\n\tkey = {key}\n")
        peers = [Peer(other, ADDRESSES[other], (other,), 8443) for other in NAMES if other != name]
        return RouteWatch(HostSystem(self, name, root), name, ADDRESSES[name], delay, peers)

    def passes(self, seconds):
        for _ in range(round(seconds / EVERY)):
            self.now += EVERY
            for watch in self.watches.values():
                with suppress(TimeoutError):
                    watch.check()

    def lose(self, name, *, links=True):
        pairs = {pair for pair in self.routes if name in pair}
        self.routes -= pairs
        self.links -= pairs if links else set()

    def reconnect(self):
        self.routes = {(one, other) for one in NAMES for other in NAMES if one != other}
        self.links, self.quorum = set(self.routes), set(NAMES)
        self.up |= set(NAMES) - self.noup

    def did(self, what):
        return [effect for effect in self.effects if effect.startswith(what)]

    def tree(self):
        hosts = [{"id": -n, "name": f"node{n}", "type": "host", "children": [n]} for n in (1, 2, 3)]
        status = {n: "up" if f"node{n}" in self.up else "down" for n in (1, 2, 3)}
        return {"nodes": [*hosts, *({"id": n, "type": "osd", "status": status[n], "reweight": 1} for n in status)]}

    def answer(self, command):
        match command["prefix"]:
            case "config-key set":
                self.keys[command["key"]] = command["val"]
            case "config-key rm":
                self.keys.pop(command["key"], None)
            case "osd down":
                self.effects.append(f"down {json.dumps(command)}")
                self.up -= {f"node{number}" for number in command["ids"]}
            case "mds fail":
                self.effects.append(f"mds fail {command['role_or_gid']}")
            case "osd set-group" | "osd unset-group":
                self.noup = set() if "unset" in command["prefix"] else set(command["who"])
            case prefix:
                pools = [{"pool_name": "incus", "size": 3, "min_size": self.min_size}]
                osdmap = {"flags": self.flags, "pools": pools}
                return {"config-key dump": dict(self.keys), "osd tree": self.tree(), "osd dump": osdmap}[prefix]
        return None


class HostSystem(SimulatedSystem):
    def __init__(self, world, name, root):
        super().__init__(root)
        self._world, self._name = world, name

    def monotonic(self):
        return self._world.now

    def date(self):
        return self._world.now + self._world.skew.get(self._name, 0)

    @property
    def locked(self):
        return self._world.locked

    def source_for(self, address):
        return ADDRESSES[self._name] if (self._name, f"node{address[-1]}") in self._world.routes else "192.0.2.1"

    def send_datagram(self, address, port, text, **_options):
        if (self._name, address) in self._world.links:
            self._world.inboxes[address].append(text)

    def datagrams(self, port):
        return self._world.inboxes.pop(self._name, [])

    def run(self, *argv):
        self._world.effects.append(f"{argv[0]} {argv[-1]} on {self._name}")

    def sql(self, statement):
        self._world.effects.append(f"sql {statement}")

    def ceph_daemon(self, _daemon, command):
        return [{"diff": {}}] if command["prefix"] == "config diff" else self.ceph(command)

    def ceph(self, *commands):
        world, reached = self._world, {to for source, to in self._world.routes if source == self._name}
        if commands[0]["prefix"] == "mon_status":
            monmap = {"mons": [{"name": name, "rank": name} for name in NAMES]}
            return [{"state": "peon", "quorum": world.quorum, "monmap": monmap}]
        if commands[0]["prefix"] == "ops":
            return [{"ops": world.requests[self._name]}]
        if commands[0]["prefix"] == "quorum enter":
            world.effects.append("election")
            world.quorum = {self._name, *reached}
            return [None]
        if not reached or world.electing:
            raise TimeoutError("no quorum")
        return [world.answer(command) for command in commands]


@pytest.fixture
def world(tmp_path):
    return World(tmp_path)


def test_a_lost_host_is_marked_once_without_skipping_the_read_lease(world, caplog):
    world.lose("node3")
    world.passes(1.2)
    assert world.did("down") == ['down {"prefix": "osd down", "ids": ["3"]}']
    assert (world.did("election"), world.did("mds")) == (["election"], ["mds fail node3"])
    closed = {f"ss 10.50.1.3{port} on {name}" for port in ("", ":3300") for name in ("node1", "node2")}
    assert set(world.did("ss")) == closed
    assert "marked osd.3 of node3 down: node1, node2 have no route to it" in caplog.text


def test_unsigned_beacons_neither_close_connections_nor_delay_the_marking(world):
    world.inboxes["node1"].append("node2 has closed its connections")
    world.watches["node1"].check()
    assert not world.did("ss")
    world.lose("node3")
    for _ in range(6):
        world.inboxes["node1"].append("node3")
        world.passes(EVERY)
    assert world.did("down")


def give_key(world, name, root, secret):
    """Restart a host's watch with a keyring of its own."""
    world.watches[name] = world.watch(name, root / name, 10, secret)


def test_a_host_with_another_key_is_not_marked_while_its_frr_restarts(world, tmp_path):
    give_key(world, "node3", tmp_path, "other")
    world.passes(UNRELIABLE + 1)
    world.lose("node3", links=False)
    world.passes(60)
    assert (world.effects, world.keys) == ([], {})


def test_a_host_that_has_the_right_key_again_is_marked_as_fast_as_before(world, tmp_path):
    give_key(world, "node3", tmp_path, "other")
    world.passes(UNRELIABLE + 1)
    give_key(world, "node3", tmp_path, "secret")
    world.passes(1)
    world.lose("node3")
    world.passes(1.2)
    assert world.did("down")


def test_incus_hears_of_a_loss_only_after_the_delay(world):
    world.lose("node3")
    world.passes(10.4)
    assert not world.did("sql")
    world.passes(1)
    assert world.did("sql UPDATE nodes SET heartbeat")


def test_healing_is_woken_by_the_verdict_which_soon_expires(world, tmp_path):
    healing = HostSystem(world, "node1", tmp_path)
    agent = Agent(healing, "node1", ADDRESSES["node1"], 10)
    world.lose("node3")
    began = world.now
    while not agent.has_news() and world.now - began < 60:
        world.passes(EVERY)
    assert 10 < world.now - began < 12
    assert (verdict.names(healing, "node3"), verdict.names(healing, "node2")) == (True, False)
    world.passes(6)
    assert not verdict.names(healing, "node3")


def test_a_short_interruption_is_not_reported_to_incus_although_the_routes_return_late(world):
    world.lose("node3")
    world.passes(9)
    world.links |= {("node3", "node1"), ("node3", "node2")}
    world.passes(5)
    world.reconnect()
    world.passes(60)
    assert not world.did("sql")
    assert list(world.keys) == ["meshctl/failover/node3"]


@pytest.mark.parametrize("reason", ["orderly", "locked", "no delay"])
def test_incus_is_left_alone(tmp_path, reason):
    world = World(tmp_path, delay=0 if reason == "no delay" else 10)
    world.up -= {"node3"} if reason == "orderly" else set()
    world.locked = reason == "locked"
    world.lose("node3")
    world.passes(60)
    assert ("node3" in world.up, world.did("sql")) == (False, [])


def test_a_restart_of_frr_has_no_effect(world):
    world.lose("node3", links=False)
    world.passes(10)
    assert (world.effects, world.keys) == ([], {})


def test_a_frozen_host_is_marked_although_its_links_work(world):
    del world.watches["node3"]
    world.lose("node3", links=False)
    world.passes(1.2)
    assert world.did("down")


def test_a_neighbour_that_never_sent_a_beacon_is_not_marked(world, tmp_path):
    world.inboxes.clear()
    world.watches = {name: world.watch(name, tmp_path, 10) for name in ("node1", "node2")}
    world.passes(1)
    world.lose("node3", links=False)
    world.passes(60)
    assert world.effects == []


@pytest.mark.parametrize("has_old_vote", [False, True], ids=["no other vote", "an old vote of node2"])
def test_one_host_alone_marks_nothing(world, has_old_vote):
    if has_old_vote:
        world.keys["meshctl/failover/node3/node2"] = str(world.now - 6)
    world.routes -= {("node1", "node3")}
    world.links -= {("node3", "node1")}
    world.passes(60)
    assert not world.did("down")


@pytest.mark.parametrize("cause", ["no quorum", "restart"])
def test_votes_that_were_not_withdrawn_are_deleted_when_the_routes_are_stable(world, tmp_path, cause):
    world.lose("node3")
    world.passes(20)
    world.reconnect()
    if cause == "restart":
        world.watches = {name: world.watch(name, tmp_path, 10) for name in NAMES}
    else:
        world.electing = True
    world.passes(5)
    world.electing = False
    assert "meshctl/failover/node3/node1" in world.keys
    world.passes(STABLE)
    assert list(world.keys) == ["meshctl/failover/node3"]


def test_a_host_without_a_watch_prevents_the_marking(world):
    del world.watches["node2"]
    world.lose("node3")
    world.passes(60)
    assert not world.did("down")


def test_a_wrong_clock_prevents_the_marking(world):
    world.skew["node2"] = 120
    world.lose("node3")
    world.passes(60)
    assert not world.did("down")


def test_a_host_that_can_receive_but_not_send_closes_the_connections_of_incus(world):
    world.lose("node3", links=False)
    world.links -= {("node3", "node1"), ("node3", "node2")}
    world.passes(6)
    assert closed_by_incus(world) == ["ss 10.50.1.1:8443 on node3", "ss 10.50.1.2:8443 on node3"]


@pytest.mark.parametrize(("frozen", "seconds"), [(True, 20), (False, 3)])
def test_a_host_that_did_not_notice_its_loss_closes_the_connections_of_incus_once(world, frozen, seconds):
    watch = world.watches.pop("node3") if frozen else world.watches["node3"]
    world.lose("node3", links=not frozen)
    world.passes(seconds)
    world.watches["node3"], world.links = watch, world.links | {("node1", "node3"), ("node2", "node3")}
    world.passes(1)
    world.reconnect()
    world.passes(60)
    assert closed_by_incus(world) == ["ss 10.50.1.1:8443 on node3", "ss 10.50.1.2:8443 on node3"]


def closed_by_incus(world):
    return sorted(one for one in world.did("ss") if ":8443" in one)


def test_hosts_that_all_lose_each_other_only_close_the_connections_of_incus(world):
    for name in NAMES:
        world.lose(name)
    world.passes(4)
    assert world.effects == []
    world.passes(60)
    closed = [f"ss {ADDRESSES[peer]}:8443 on {name}" for name in NAMES for peer in NAMES if peer != name]
    assert sorted(world.effects) == sorted(closed)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"up": {"node1", "node3"}}, "the pool incus would have too few copies"),
        ({"min_size": 3}, "the pool incus would have too few copies"),
        ({"flags": "nodown,sortbitwise"}, "the flag nodown is set"),
    ],
)
def test_an_unsafe_marking_is_left_to_ceph(world, caplog, change, reason):
    vars(world).update(change)
    world.lose("node3")
    world.passes(60)
    assert (world.did("down"), world.did("sql")) == ([], [])
    assert reason in caplog.text


def test_a_flapping_host_is_held_down_until_its_routes_are_stable(world):
    for _ in range(6):
        world.lose("node3")
        world.passes(5)
        assert "node3" not in world.up
        world.reconnect()
        world.passes(25)
    assert (len(world.did("down")), world.noup) == (3, {"node3"})
    world.passes(STABLE - 30)
    assert world.noup
    world.passes(10)
    assert not world.noup


def test_the_owner_s_flag_is_not_removed(world):
    world.noup = {"node3"}
    world.passes(STABLE + 10)
    assert world.noup == {"node3"}


def test_only_the_session_with_an_ignored_request_is_closed(world):
    world.requests["node2"] = [
        {"description": what, "age": age, "type_data": {"info": {"source": f"osd.0 v2:{address}:6800/2736890393"}}}
        for what, age, address in (
            ("osd_alive(want up_thru 114 have 114)", 110, "10.50.1.3"),
            ("osd_alive(want up_thru 120 have 120)", 1, "10.50.1.1"),
            ("osd_boot(osd.0 booted 0)", 110, "10.50.1.2"),
        )
    ]
    world.passes(STABLE + 10)
    assert world.effects == ["ss 10.50.1.3 on node2"]
