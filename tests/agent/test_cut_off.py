"""Instances that have lost their network move only if another host has had it for a minute."""

from dataclasses import replace

import pytest

from meshctl.agent.healing import cut_off
from meshctl.agent.instances import capacity, moving, placement
from meshctl.agent.instances.capacity import ALL_OVN_NETWORKS, GIB, Capacity
from meshctl.agent.observer import connections, record
from meshctl.agent.observer.record import Fault, ObserverRecord
from tests.fakes.incus_daemons import IncusDaemons

IN_LAN = {"eth0": {"type": "nic", "network": "home"}}


class Hosts(IncusDaemons):
    """node3 with `nas` in the LAN, beside `web` and `db` in an OVN network."""

    def __init__(self, root):
        super().__init__(root)
        self.path(record.DIRECTORY).mkdir(parents=True)
        self.path("/proc/self").mkdir(parents=True)
        self.path("/proc/self/mounts").touch()
        self.add("nas", "node3", devices=IN_LAN)
        self.taken_back, self.lacking = [], []
        self.watch = cut_off.CutOffInstances(self, "node3", self.taken_back.append)

    def incus(self, method, path, body=None, seconds=0):
        return {} if path.startswith("/1.0/operations") else super().incus(method, path, body, seconds)

    def publish(self, member, *networks, **changes):
        value = str(replace(Capacity(64 * GIB, GIB, cut_off=frozenset(networks)), **changes))
        self.database.execute("REPLACE INTO nodes_config VALUES (?, ?, ?)", [int(member[-1]), capacity.KEY, value])

    def passes(self, seconds):
        for _ in range(seconds // cut_off.EVERY):
            ObserverRecord(self.now, figures={connections.FIGURE: self.lacking}).publish(self)
            self.watch.check()
            self.sleep(cut_off.EVERY)


@pytest.fixture
def hosts(tmp_path):
    made = Hosts(tmp_path)
    made.lacking = ["home"]
    return made


def test_only_the_instances_of_the_lost_network_move_after_a_minute(hosts):
    hosts.publish("node1", "home")
    hosts.passes(55)
    assert hosts.done == []
    hosts.passes(60)
    assert hosts.done == ["stop nas", "nas to node2", "start nas"]


def test_a_virtual_machine_moves_live_and_returns_when_the_network_has_worked_for_two_minutes(hosts):
    hosts.add("vm", "node3", vm=True)
    hosts.lacking = [ALL_OVN_NETWORKS]
    hosts.passes(70)
    assert (hosts.on("node3"), [one for one in hosts.done if "vm" in one]) == (["nas"], ["vm live to node2"])
    hosts.lacking = []
    hosts.passes(115)
    assert hosts.taken_back == []
    hosts.passes(600)
    assert hosts.taken_back == ["node3"]


def test_a_switch_that_is_off_moves_nothing_although_its_ports_return_one_by_one(hosts):
    hosts.passes(35)  # The other hosts have yet to publish their state.
    for member in ("node1", "node2"):
        hosts.publish(member, "home")
    hosts.passes(600)
    hosts.publish("node1")
    hosts.passes(50)
    hosts.lacking = []
    hosts.passes(600)
    assert (hosts.done, hosts.taken_back) == ([], [])


@pytest.mark.parametrize("reason", ["locked", "cluster.evacuate=stop", "not ready", "no memory"])
def test_an_instance_stays(hosts, reason):
    hosts.locked = reason == "locked"
    hosts.configure("nas", {"cluster.evacuate": "stop" if "stop" in reason else "auto"})
    for member in ("node1", "node2"):
        hosts.publish(member, ready=reason != "not ready", total=GIB if reason == "no memory" else 64 * GIB)
    hosts.passes(600)
    assert hosts.done == []


def test_a_failed_move_is_repeated_only_after_ten_minutes(hosts):
    hosts.failing = {"stop nas", "kill nas"}
    hosts.passes(70)
    hosts.failing = set()
    hosts.passes(500)
    assert hosts.done == []
    hosts.passes(120)
    assert hosts.on("node3") == ["db", "web"]


def test_healing_and_maintenance_prefer_a_host_that_has_the_network(hosts):
    hosts.publish("node1", "home", total=128 * GIB)
    hosts.publish("node2")
    found = moving.read_inventory(hosts)
    assert {one.name: placement.candidates(one, found)[0] for one in found.instances if one.name != "db"} == {
        "nas": "node2",
        "web": "node1",
    }


@pytest.mark.parametrize(
    ("state", "fault", "expected"),
    [
        ("up", None, []),
        ("down", None, ["home"]),
        ("up", Fault("uplink-silent", "eno1", ""), ["home"]),
        ("up", Fault("router-silent", "192.0.2.1", ""), []),
        ("up", Fault("daemon-failed", "ovs-vswitchd", ""), [ALL_OVN_NETWORKS]),
        ("up", Fault("daemon-failed", "chrony", ""), []),
    ],
)
def test_the_observer_names_the_lost_networks(hosts, state, fault, expected):
    hosts.path("/sys/class/net/eno1").mkdir(parents=True)
    hosts.path("/sys/class/net/eno1/operstate").write_text(f"{state}\n")
    ObserverRecord(hosts.now, [fault] if fault else []).publish(hosts)
    assert connections.read(hosts, {"lan_ports": {"home": "eno1"}}).figures == {connections.FIGURE: expected}
