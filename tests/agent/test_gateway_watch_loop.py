"""A host has a gateway and backends only while it can serve, and gets both back by itself."""

import pytest

from meshctl.agent.gateway import backends, balancers, priorities
from meshctl.agent.instances import leaving
from tests.fakes.ovn_network import GUESTS, LISTEN, Network, uuid_of

BOTH = ["web1", "web2"]


@pytest.fixture
def network(tmp_path):
    made = Network(tmp_path)
    made.run_for(40)
    assert (made.gateway(), made.backends()) == ("node2", BOTH)
    return made


def lose(network, host):
    network.down.add(host)
    network.run_for(3)


@pytest.mark.parametrize("was_fenced", [False, True])
def test_a_returning_host_is_no_gateway_until_its_uplink_is_connected(network, was_fenced):
    lose(network, "node2")
    network.boot("node2")
    if was_fenced:  # Healing deletes the ports whose devices are missing.
        network.hosts["node2"].uplink_ports.remove("incusovn1b")
    for _ in range(300):
        assert network.gateway() == "node3"
        network.run_for(1)
    network.hosts["node2"].connect_uplink()
    network.run_for(priorities.SETTLED[""] + 1)
    assert network.chassis["node2"] == {"priority": 300, "external_ids": {}}


def test_a_host_whose_loss_nobody_saw_lowers_its_own_priority(network):
    network.down.add("node2")
    network.boot("node2")
    network.run_for(1)
    assert network.gateway() == "node3"


def test_a_nic_of_its_own_is_connected_without_incus(network):
    lose(network, "node2")
    network.boot("node2")
    network.hosts["node2"].uplink_ports[-1] = "eth0"
    network.run_for(priorities.SETTLED[""] + 1)
    assert network.gateway() == "node2"


def test_a_veth_pair_that_has_left_the_bridge_is_no_uplink(network):
    network.hosts["node2"].path("/sys/class/net/incusovn1a/master").rmdir()
    network.run_for(1)
    assert network.gateway() == "node3"


def test_a_host_that_is_cut_off_judges_nobody_and_gets_everything_back(network, caplog):
    network.cut_off.add("node2")
    network.run_for(priorities.EVERY)
    assert "can be the gateway again" not in caplog.text
    assert ([row["priority"] for row in network.chassis.values()], network.backends()) == ([100, 0, 200], ["web1"])
    network.cut_off.clear()
    network.run_for(priorities.EVERY)
    assert (network.gateway(), network.backends()) == ("node2", BOTH)


@pytest.mark.parametrize("dead_databases", [set(), {"node2"}], ids=["its database runs", "its database is down"])
def test_a_host_without_its_switch_daemon_does_not_believe_its_own_tunnels(network, dead_databases):
    network.dead_switches.add("node2")
    network.dead_databases.update(dead_databases)
    network.run_for(3)
    for _ in range(2 * priorities.EVERY):
        assert (network.gateway(), network.backends()) == ("node3", ["web1"])
        network.run_for(1)
    network.dead_switches.clear()
    network.dead_databases.clear()
    network.run_for(priorities.EVERY)
    assert (network.gateway(), network.backends()) == ("node2", BOTH)


def test_a_tunnel_that_is_down_for_a_moment_changes_nothing(network):
    network.cut_off.add("node2")
    network.run_for(2)
    assert (network.chassis["node2"]["priority"], network.backends()) == (300, BOTH)


def test_the_guest_of_a_lost_host_is_withdrawn_until_it_listens_elsewhere(network):
    lose(network, "node2")
    assert network.backends() == ["web1"]
    del network.running["web2"]
    network.run_for(20)
    network.running["web2"], network.listening = "node3", {"web1"}
    network.run_for(60)
    assert network.backends() == ["web1"]
    network.listening.add("web2")
    network.run_for(1)
    assert (network.backends(), network.balancer["external_ids"]) == (BOTH, {})


@pytest.mark.parametrize(("protocol", "seconds"), [("tcp", backends.PATIENCE + 1), ("udp", 1)])
def test_a_guest_that_cannot_be_probed_returns_all_the_same(network, protocol, seconds):
    network.declare_balancer(*GUESTS.values(), protocol=protocol)
    del network.running["web2"]
    network.run_for(1)
    assert network.backends() == ["web1"]
    network.running["web2"], network.listening = "node2", set()
    network.run_for(seconds)
    assert network.backends() == BOTH


def test_the_last_backend_is_never_withdrawn(network):
    lose(network, "node2")
    del network.running["web1"]
    network.run_for(30)
    assert network.backends() == ["web1"]


def test_a_long_range_of_ports_is_left_alone(network):
    vips = network.balancer["vips"]
    vips |= {f"192.0.2.240:{1000 + port}": vips[LISTEN] for port in range(balancers.MOST_PORTS)}
    lose(network, "node2")
    assert network.backends() == BOTH


def test_silent_guests_do_not_hold_up_a_check(network):
    vips, host = network.balancer["vips"], network.hosts["node2"]
    vips |= {f"192.0.2.240:{1000 + port}": vips[LISTEN] for port in range(20)}
    del network.running["web2"]
    network.run_for(1)
    network.running["web2"], began = "node2", network.now
    host.guest_accepts = lambda *_: setattr(network, "now", network.now + 0.25)
    host.watch.check()
    assert network.now - began == backends.PROBING


def test_an_address_behind_a_guest_stays(network):
    network.declare_balancer(*GUESTS.values(), "10.99.0.1")
    lose(network, "node2")
    network.run_for(30)
    assert network.backends() == ["web1", "10.99.0.1:80"]


def test_a_guest_is_withdrawn_before_it_is_stopped_and_returns_if_it_does_not_stop(network):
    declared = dict(network.balancer["vips"])
    with leaving.withdrawn(network.hosts["node2"], uuid_of("web2")):
        assert network.backends() == ["web1"]
        # The guest stays listed, so that OVN translates its replies.
        assert network.balancer["vips"] == {LISTEN: f"{GUESTS['web1']}:80", "192.0.0.8:80": f"{GUESTS['web2']}:80"}
    network.run_for(1)
    assert (network.backends(), network.balancer["vips"]) == (BOTH, declared)


def test_a_guest_is_withdrawn_although_the_other_backend_has_only_just_returned(network):
    del network.running["web1"]
    network.run_for(backends.EVERY + backends.ALERT)
    network.running["web1"] = "node3"
    network.run_for(1)
    assert network.backends() == BOTH
    with leaving.withdrawn(network.hosts["node2"], uuid_of("web2")):
        assert network.backends() == ["web1"]


def test_the_list_of_several_withdrawn_guests_is_no_service_of_its_own(network):
    network.balancer["vips"]["192.0.0.8:80"] = network.balancer["vips"][LISTEN]
    assert [service.listen for service in balancers.read_services(network.hosts["node1"])] == [LISTEN]


def test_the_request_of_a_killed_mover_expires(network):
    block = leaving.withdrawn(network.hosts["node2"], uuid_of("web2"))
    block.__enter__()
    network.run_for(leaving.LONGEST)
    assert network.backends() == BOTH


@pytest.mark.parametrize(("other_runs", "seconds"), [(False, 1 + leaving.PROPAGATION), (True, leaving.WAIT + 1)])
def test_the_last_backend_waits_only_for_a_guest_that_is_starting(network, other_runs, seconds):
    del network.running["web1"]
    network.run_for(1)
    if other_runs:
        network.running["web1"], network.listening = "node3", {"web2"}
    network.run_for(backends.EVERY)
    began = network.now
    with leaving.withdrawn(network.hosts["node2"], uuid_of("web2")):
        assert (network.now - began, network.backends()) == (seconds, ["web2"])


def test_a_quiet_host_asks_ovn_only_now_and_then(network):
    network.hosts["node1"].commands.clear()
    network.run_for(60)
    assert sum(command.startswith("ovn-") for command in network.hosts["node1"].commands) <= 12
