"""Hosts that were something else before: what is refused, that nothing is changed then, and what comes back."""

import json
from collections.abc import Iterator

import pytest

from tests.lab.conftest import Lab, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

BGP = "frr defaults traditional\nrouter bgp 65001\n neighbor 192.0.2.9 remote-as 65002\n!\n"
CEPH = "[global]\nfsid = 11111111-2222-3333-4444-555555555555\nmon_host = 192.0.2.5\n"
EMPTY_TABLE = r"printf '\125\252' | dd of=/dev/sdb bs=1 seek=510 conv=notrunc status=none"
LOOK = "cd /etc && find . -type f -exec sha256sum {} + | sort; ip -br address; hostname"


@pytest.fixture(scope="module")
def past() -> Iterator[Lab]:
    """Three hosts without a cluster."""
    yield from running_lab("past")


def test_everything_foreign_is_refused_at_once_and_before_the_first_change(past: Lab) -> None:
    past.ssh("node1", "cat >/etc/frr/frr.conf && systemctl restart frr && ovn-nbctl ls-add kept", given=BGP)
    past.ssh("node2", "mkdir -p /etc/ceph && cat >/etc/ceph/ceph.conf && ovn-nbctl ls-add dropped", given=CEPH)
    past.ssh("node3", "ip addr add 10.9.9.3/32 dev lo; ip addr add 10.9.13.2/30 dev eth1")
    past.ssh("node3", "hostname pve1; mkdir -p /etc/pve/nodes/pve1")
    before = {node: past.ssh(node, LOOK) for node in ("node1", "node2", "node3")}
    done = past.call("bootstrap", past.topology, "--yes")
    assert done.returncode == 6, done.stderr
    for told in (
        "router bgp 65001",
        "1 logical switches",
        "11111111-2222-3333-4444-555555555555",
        "10.9.9.3/32 on lo, 10.9.13.2/30 on eth1",
        "the host is called pve1",
        "the host runs Proxmox VE",
    ):
        assert told in done.stdout
    assert {node: past.ssh(node, LOOK) for node in before} == before

    past.ok("destroy", past.topology, "--yes", "triangle")
    assert {node: past.ssh(node, LOOK) for node in before} == before


def test_the_printed_commands_make_way_for_a_bootstrap(past: Lab) -> None:
    past.ssh("node3", "ip addr del 10.9.13.2/30 dev eth1; hostname node3; rm -r /etc/pve")
    problems = json.loads(past.call("-o", "json", "bootstrap", past.topology, "--yes").stdout)["problems"]
    assert len(problems) == 5
    for one in problems:
        past.ssh(one["host"], one["advice"].split("`")[-2 if one["host"] == "node1" else 1])
    past.ssh("node1", ": >/etc/frr/frr.conf; echo '# mine' >/etc/default/ovn-central")
    past.ssh("node3", f"{EMPTY_TABLE}; wipefs -n /dev/sdb | grep -q dos")
    assert past.bootstrap()["ok"]
    assert past.bootstrap()["changed"] == 0
    switches = past.ssh("node3", "ovn-nbctl --no-leader-only ls-list")
    assert ("kept" in switches, "dropped" in switches) == (True, False)


def test_a_file_that_was_replaced_comes_back(past: Lab) -> None:
    past.ok("destroy", past.topology, "--yes", "triangle")
    assert past.ssh("node1", "cat /etc/default/ovn-central; wc -c </etc/frr/frr.conf") == "# mine\n0\n"
