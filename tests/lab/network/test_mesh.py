"""What happens to a mesh every month: it comes back by itself, or all commands see it alike, and the advice works.

Advice is followed to the letter: what stands between backticks is what runs.
"""

import json
import re
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from meshctl.lab.names import host_namespace, lab_namespace
from tests.lab.advice import doctor
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.steps import TRIANGLE_TEXT, hardware

pytestmark = [pytest.mark.lab, pytest.mark.long]

MESH = ("--yes", "--only", "nics", "wiring", "system", "links", "frr")
FLAP = "ip addr del 10.50.1.2/32 dev lo; sleep 0.05; ip addr add 10.50.1.2/32 dev lo"
ROUTES = "ip -4 route show proto ospf | grep -c '^10[.]50[.]1'"
DAEMONS = "pidof zebra >/dev/null && vtysh -c 'show daemons' | grep -c 'zebra.*ospfd'"
LOST = {"node1": "eth1", "node3": "eth2"}
"""The ends of the cables to node2."""
FILTER = """
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        ct state invalid drop
        iif lo accept
        meta l4proto { icmp, ipv6-icmp } accept
        tcp dport 22 accept
    }
    chain forward {
        type filter hook forward priority filter; policy drop;
    }
}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Yield three hosts with a mesh and nothing above it. The cables have Thunderbolt's MTU."""
    file = tmp_path_factory.mktemp("mesh") / "my.yaml"
    file.write_text(TRIANGLE_TEXT.replace("mesh:\n", "mesh:\n  mtu: 65520\n"))
    for lab in running_lab("meshes", topology=str(file)):
        lab.ok("bootstrap", lab.topology, *MESH)
        yield lab


def found(lab: Lab, layer: str) -> list[dict[str, Any]]:
    """Return the problems that doctor finds in a layer."""
    return [problem for problem in doctor(lab, 60)["problems"] if problem["layer"] == layer]


def wait_for_routing(lab: Lab) -> None:
    """Wait until a restart of FRR has ended. Its daemons answer before its scripts have loaded the configuration."""
    wait_for("healthy routing", lambda: found(lab, "frr"), 90, accept=lambda problems: not problems)


def wait_for_output(lab: Lab, node: str, command: str, wanted: str, seconds: float = 30) -> None:
    wait_for(command, lambda: lab.there(node, command), seconds, accept=lambda done: done.stdout.strip() == wanted)


def verified(lab: Lab) -> set[str]:
    """What the gate of frr finds on its last look."""
    told = lab.call("--output", "json", "verify", lab.topology, "--wait", "3")
    return {one["what"] for one in json.loads(told.stdout)["problems"] if one["step"] == "frr.verify"}


def follow(lab: Lab, problem: dict[str, Any]) -> None:
    """Run the first command that the advice has."""
    lab.ssh(problem["host"], re.findall(r"`([^`]+)`", problem["advice"])[0])


def test_a_loopback_that_flaps_costs_seconds(lab: Lab) -> None:
    for _ in range(3):
        lab.ssh("node2", FLAP)
        wait_for_output(lab, "node2", ROUTES, "2")


def test_refused_routes_are_seen_and_mended_without_the_service(lab: Lab) -> None:
    # Away for long enough that zebra has offered everything, and was refused, whatever else the machine does.
    lab.ssh("node2", f"systemctl stop meshctl-frr-routes; {FLAP.replace('0.05', '3')}; sleep 1")
    assert lab.there("node2", ROUTES).stdout.strip() == "0"
    assert {"kernel route to node1", "kernel route to node3"} <= verified(lab)
    assert "the kernel has refused routes to 10.50.1.1" in lab.call("plan", lab.topology).stdout
    lab.ok("bootstrap", lab.topology, *MESH)
    assert lab.there("node2", ROUTES).stdout.strip() == "2"


def test_frr_may_be_restarted_often(lab: Lab) -> None:
    lab.ssh("node3", "for i in 1 2 3 4 5 6; do systemctl restart frr || exit 1; done")
    wait_for_output(lab, "node3", ROUTES, "2")


def test_zebra_may_die_often_and_is_missed_while_it_is_away(lab: Lab) -> None:
    for _ in range(3):
        lab.ssh("node3", "kill -9 $(pidof zebra)")
        wait_for_output(lab, "node3", DAEMONS, "1")
    wait_for_routing(lab)
    # Else systemd starts FRR again after a minute.
    lab.ssh("node3", "systemctl service-watchdogs no; kill -STOP $(pidof watchfrr); kill -9 $(pidof zebra)")
    try:
        # vtysh waits for a watchfrr that hangs: no daemon answers then. The unit tests have zebra missing alone.
        assert verified(lab)
        for seconds in (20, 30):
            late = [one for one in doctor(lab, seconds)["issues"] if one["issue"] == "late-host"]
            assert [(one["host"], one["evidence"]) for one in late] == [("node3", "no answer in time about Routing")]
            assert ("--timeout 30" in late[0]["fix"]) == (seconds < 30)
    finally:
        lab.ssh("node3", "kill -CONT $(pidof watchfrr); systemctl service-watchdogs yes")
    wait_for_output(lab, "node3", DAEMONS, "1")
    wait_for_routing(lab)


def test_a_vpn_that_takes_the_meshs_packets_is_named_with_a_way_out(lab: Lab) -> None:
    wait_for_output(lab, "node1", ROUTES, "2")
    lab.ssh("node1", "ip rule add pref 5270 lookup 52; ip route add 10.50.0.0/16 dev eth0 table 52")
    try:
        [problem] = found(lab, "frr")
        assert problem["seen"] == "rule 5270 of Tailscale looks up table 52 first, which routes them through eth0"
        follow(lab, problem)
        assert found(lab, "frr") == []
    finally:
        lab.there("node1", "ip rule del pref 5269; ip rule del pref 5270; ip route flush table 52")


def test_a_packet_filter_is_seen_before_the_boot_that_brings_it_and_its_advice_opens_the_way(lab: Lab) -> None:
    lab.ssh("node1", "cat >/etc/nftables.conf; systemctl enable nftables", given=FILTER)
    try:
        later = found(lab, "frr")
        assert {problem["what"].split(" packet filter")[0] for problem in later} == {"after the next boot its"}
        for command in (("plan",), ("bootstrap", "--yes")):
            told = lab.call(*command, lab.topology, "--only", "preflight")
            assert told.returncode == 0, "a node that works isn't stopped"
            assert "after the next boot its packet filter drops the mesh's packets" in told.stdout + told.stderr
        # Without the first line: it would take the lab's own table along.
        lab.ssh(
            "node1",
            "sed -i '/^flush ruleset/d' /etc/nftables.conf; systemctl disable nftables; nft -f /etc/nftables.conf",
        )
        now = found(lab, "frr")
        assert [problem["what"] for problem in now[:2]] == [
            "its packet filter drops the mesh's packets",
            "its packet filter blocks forwarding between the mesh cables",
        ]
        for problem in now[:2]:
            follow(lab, problem)
        wait_for_output(lab, "node1", ROUTES, "2")
        assert found(lab, "frr") == []
    finally:
        lab.there("node1", "systemctl disable nftables; nft delete table inet filter; rm /etc/nftables.conf")


def test_a_host_that_forwards_nothing_is_no_way_round(lab: Lab) -> None:
    cable = "node1:eth1 <-> node2:eth2"
    lab.ssh("node3", "sysctl -w net.ipv4.ip_forward=0")
    try:
        told = doctor(lab, 60)
        assert "traffic is not forwarded by node3" in str(told["margin"]["cables"][cable]["reasons"])
        message = "the host does not forward packets between the mesh cables"
        [problem] = [one for one in told["problems"] if one["what"] == message]
        follow(lab, problem)
        told = doctor(lab, 60)
        assert told["margin"]["cables"][cable]["may_fail"]
    finally:
        lab.ssh("node3", "sysctl -w net.ipv4.ip_forward=1")


def test_a_deaf_end_is_named(lab: Lab) -> None:
    chain = "'add chain netdev t c { type filter hook ingress device eth2 priority 0; policy drop; }'"
    lab.ssh("node1", f"nft add table netdev t; nft {chain}; sleep 6")
    try:
        [problem] = found(lab, "links")
        assert problem["what"].endswith("works in one direction only: node1:eth2 receives nothing")
    finally:
        lab.ssh("node1", "nft delete table netdev t")


def move(lab: Lab, nic: str, source: str, target: str) -> None:
    """To the kernel of `source` it is gone, with all that was configured on it; to that of `target` it is new."""
    subprocess.run(["ip", "-n", source, "link", "set", nic, "netns", target], check=True)


def test_nics_that_disappear_with_the_other_host_and_return_with_it(lab: Lab) -> None:
    for node, nic in LOST.items():
        move(lab, nic, host_namespace(lab.name, node), lab_namespace(lab.name))
    problems = {one["what"]: one["advice"] for one in found(lab, "links") if one["host"] == "node1"}
    (advice,) = (advice for what, advice in problems.items() if what.startswith("eth1 does not exist"))
    assert "node2 is powered on, because a Thunderbolt NIC exists only then" in advice
    hardware(lab, "power-off", "node2")
    hardware(lab, "power-on", "node2")
    for node, nic in LOST.items():
        move(lab, nic, lab_namespace(lab.name), host_namespace(lab.name, node))
    for node in LOST:
        wait_for_output(lab, node, "vtysh -c 'show ip ospf neighbor' | grep -c Full/", "2", seconds=60)
    assert lab.report("bootstrap", lab.topology, *MESH)["changed"] == 0
