"""The plan of a lab of PCs, and the rules by which their NICs negotiate."""

import socket
from pathlib import Path

import pytest

from meshctl.lab import dhcp, pcs, plan
from meshctl.lab.errors import LabError
from meshctl.lab.network import wiring
from meshctl.lab.network.holds import Hold, hold_commands
from meshctl.lab.network.kernelnet import LinkState, change_socket, link_states, request_link_states
from meshctl.lab.network.negotiation import restarts_link
from meshctl.lab.plan import PcPlan
from tests.roles import golden


def usual_plan(name):
    return plan.from_topology(golden.topology(name), "lab", ("pc", Path("/image")), userspace_ovs=True)


def pc_plan(name):
    return pcs.with_pcs(usual_plan(name), golden.topology(name), PcPlan(lease_seconds=60))


def test_the_router_is_the_gateway_and_reserves_each_address():
    lab = pc_plan("three-pcs")
    router = lab.host(dhcp.NAME)
    assert (router.management, lab.controller) == ("172.31.14.1/24", "172.31.14.254/24")
    settings = "".join(text for _, text in router.files)
    assert "DefaultLeaseTimeSec=60\n" in settings
    assert f"MACAddress={lab.host('node2').nic('enp3s0').mac}\nAddress=172.31.14.12\n" in settings
    assert "allow-hotplug enp3s0\niface enp3s0 inet dhcp" in dict(lab.host("node2").files)["etc/network/interfaces"]


@pytest.mark.parametrize("name", ["three-pcs", "triangle"])
def test_every_lab_of_pcs_has_one_router_and_can_be_stored(name):
    lab = pc_plan(name)
    assert [host.name for host in lab.hosts if not host.pc] == [dhcp.NAME]
    assert len({lab.controller, *(host.management for host in lab.hosts)}) == 5
    assert plan.from_json(lab.to_json()) == lab


def test_the_plan_of_other_hosts_has_no_key_that_released_versions_reject():
    assert '"pc":' not in usual_plan("triangle").to_json()


@pytest.mark.parametrize(
    ("name", "release", "obstacle"), [("triangle", "bookworm", "Debian 12"), ("small-pcs", "trixie", "bridge")]
)
def test_hosts_that_the_installer_would_not_leave_are_refused(name, release, obstacle):
    topology = golden.topology(name)
    with pytest.raises(LabError, match=obstacle):
        pcs.check(topology, {node.name: release for node in topology.nodes})


@pytest.mark.parametrize(
    ("after", "restarts"),
    [(LinkState(2, True, 1500), False), (LinkState(2, False, 1500), True), (LinkState(2, True, 9000), True)],
)
def test_only_the_administrative_state_and_the_mtu_restart_a_link(after, restarts):
    assert restarts_link(LinkState(2, True, 1500), after) == restarts


def test_the_kernel_reports_the_state_of_the_loopback():
    with change_socket() as events:
        events.settimeout(10)
        request_link_states(events)
        states = {state.interface: state for state in link_states(events.recv(1 << 16))}
    loopback = states[socket.if_nametoindex("lo")]
    assert (loopback.up, loopback.mtu) == (True, int(Path("/sys/class/net/lo/mtu").read_text()))


def test_a_hold_at_one_end_takes_the_carrier_from_both_ends_of_a_cable_but_not_of_a_switch():
    present = {name: {"flags": ["UP"], "group": "default"} for name in ("cable0", "switch1", "a", "b")}
    present["a"]["group"] = "1"
    assert wiring.carrier_commands({"cable0": ("a", "b")}, "ab", present) == ["link set a down", "link set b down"]
    assert wiring.carrier_commands({"switch1": ("a", "b")}, "ab", present) == ["link set a down"]


def test_one_hold_does_not_end_another():
    present = {"a": {"group": "1"}, "b": {"group": "3"}}
    assert hold_commands(["a", "off"], Hold.RESET, present, held=True) == ["link set a group 3"]
    assert hold_commands(["b"], Hold.NEGOTIATING, present, held=False) == ["link set b group 2"]
