"""Debian's Incus 6.0.4 has bugs that meshctl works around or warns of. The other lab tests use Incus 7."""

import json
from pathlib import Path

import pytest

from tests.lab.guests import until, wait_for
from tests.lab.instances.migrations import FAIL, assert_recovers_from_a_failed_move, launch_machine
from tests.lab.load import image
from tests.lab.servers import address, fetches, launch_servers
from tests.lab.steps import TRIANGLE_TEXT, running_cluster, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

NETWORKS = """incus:
  networks:
    db: {address: 10.20.2.1/24, uplink: none}
"""
WITH_ACLS = """    front: {{address: 10.20.1.1/24, config: {{security.acls: "{}"}}}}
  acls:
    web: {{ingress: [{{action: allow, protocol: tcp, destination_port: 80}}], egress: [{{action: allow}}]}}
"""
ALLOW = {"action": "allow", "state": "enabled"}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = write_triangle(tmp_path_factory.mktemp("incus6"), NETWORKS)
    for lab in running_cluster("lts", "--no-backports", topology=topology):
        assert lab.ssh("node1", "incus --version").startswith("6.0.")
        lab.ssh("node1", "sh", given=image([], 1))
        yield lab


def test_a_proxy_that_stops_forwarded_requests_is_reported_and_bypassed(lab):
    """Nothing listens at the proxy's port, and node2's Incus starts without meshctl's exemptions."""
    lab.ssh("node2", "echo https_proxy=http://127.0.0.1:3128 >>/etc/environment")
    lab.ssh("node2", "sed -i /no-proxy/d /etc/systemd/system/incus.service.d/meshctl.conf")
    lab.ssh("node2", "systemctl daemon-reload && systemctl restart incus")
    doctor = lab.call("--output", "json", "doctor", lab.topology, "--timeout", "30")
    assert "Incus cannot forward requests to node3" in doctor.stdout
    assert lab.bootstrap()["ok"]
    lab.ssh("node2", "incus query '/1.0?target=node3'")
    lab.ssh("node2", "sed -i /https_proxy/d /etc/environment")


def test_a_move_whose_target_fails_is_cancelled_although_incus_does_not_notice(lab):
    guest = launch_machine(lab)
    assert_recovers_from_a_failed_move(lab, guest, FAIL)
    guest.assert_clean_volume()
    guest.delete()


@pytest.mark.parametrize(
    "retire",
    ["incus delete -f old", "incus stop -f old; incus config device unset old eth0 ipv4.address"],
    ids=["deleted", "stopped"],
)
def test_a_fixed_address_can_be_used_again_on_a_network_without_an_uplink(lab, retire):
    """Of two ports with one address, OVN uses either. The test therefore also counts the ports."""
    launch = "incus launch -q load {} -s local -n db -d eth0,ipv4.address=10.20.2.{} --target {} </dev/null"
    lab.ssh("node1", f"{launch.format('client', 9, 'node1')} && {launch.format('old', 50, 'node2')}")
    ping = "incus exec client -- sh -c 'ip neigh flush all; ping -c1 -W1 10.20.2.50'"
    until(lab, "node1", ping, 60)
    lab.ssh("node1", f"set -e; {retire}; {launch.format('new', 50, 'node3')}")
    ports = "ovn-nbctl --no-leader-only --bare --columns=addresses list Logical_Switch_Port"
    until(lab, "node1", f"test $({ports} | grep -cw 10.20.2.50) = 1 && {ping}", 60)
    lab.ssh("node1", "incus delete -f $(incus list -f csv -c n | grep -x 'client\\|old\\|new')")
    until(lab, "node1", f"! {ports} | grep -F 10.20.2.", 60)


@pytest.mark.parametrize(
    "rules",
    [{"ingress": [ALLOW | {"source": "@internal"}]}, {"ingress": [ALLOW | {"source": "trial"}]}, {"egress": [ALLOW]}],
    ids=["internal", "name", "egress"],
)
def test_some_rules_open_a_port_only_for_the_guests_of_one_host(lab, rules):
    launch_servers(lab, db="--target node2", near="--target node2", far="--target node3")
    create = "incus network acl create trial </dev/null && incus network acl edit trial"
    lab.ssh("node1", create, given=json.dumps(rules))
    try:
        for name in ("db", "near", "far"):
            lab.ssh("node1", f"incus config device override {name} eth0 security.acls=trial")
        wait_for("db to answer its neighbour", lambda: fetches(lab, "near", address(lab, "db")), 20)
        assert not fetches(lab, "far", address(lab, "db"))
    finally:
        lab.ssh("node1", "incus delete -f db near far && incus network acl delete trial")


def apply_acls(lab, acls):
    Path(lab.topology).write_text(TRIANGLE_TEXT + NETWORKS + WITH_ACLS.format(acls))
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "links", "incus_network")


def test_an_acl_applies_to_running_instances_although_incus_leaves_them_out(lab):
    """Incus goes through the instances in no fixed order, and stops at the first of the other project."""
    apply_acls(lab, "")
    lab.ssh("node1", "incus project create blog -c features.networks=true </dev/null")
    lab.ssh("node1", "for n in $(seq 20); do incus create -q --empty a$n -s local --project blog; done </dev/null")
    launch_servers(lab, www="-n front --target node1", visitor="-n front --target node2")
    assert fetches(lab, "visitor", f"{address(lab, 'www')}:8081")
    for acls, is_open in (("web", False), ("", True)):
        apply_acls(lab, acls)
        wait_for("the port", lambda o=is_open: fetches(lab, "visitor", f"{address(lab, 'www')}:8081") is o, 20)
        assert fetches(lab, "visitor", address(lab, "www"))
    lab.ssh("node1", "incus network set front security.acls=web")
    assert "network's ACLs are not applied to eth0 of" in lab.call("verify", lab.topology).stdout
