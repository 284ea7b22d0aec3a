"""Guests have a firewall and a name wherever they run, and two of them share a gateway address.

The tests run in order on one cluster, whose hosts share their only NIC in the LAN with the guests.
"""

import json
import os
from contextlib import contextmanager

import pytest

from meshctl.lab.dhcp import NAME as PC
from tests.lab.conftest import running_lab
from tests.lab.guests import instances, process_id, until, wait_for
from tests.lab.network import ansible_page, bridge_filter
from tests.lab.network.lan_guests import (
    BLOCKED,
    DOMAIN,
    FIXED,
    FLOATING,
    NAS_ADDRESS,
    OPEN,
    SHARED_GATEWAY,
    build_image,
    page,
    resolve,
    resolve_in_guest,
    start_name_server,
    write_topology,
)
from tests.lab.network.own_networks import LINKS_AND_ROUTES
from tests.lab.steps import NODES, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

MANAGEMENT_NICS = {"node1": "eno1", "node2": "enp3s0", "node3": "enp0s31f6"}
VRRP = f"""global_defs {{
    vrrp_version 3
}}
vrrp_instance gateway {{
    interface eth0
    use_vmac
    virtual_router_id 2
    priority %d
    virtual_ipaddress {{
        {SHARED_GATEWAY}/24
    }}
}}
"""


@pytest.fixture(scope="module")
def empty_hosts(tmp_path_factory):
    directory = tmp_path_factory.mktemp("lan")
    build_image(directory)
    yield from running_lab(f"lan{os.getpid()}", topology=write_topology(directory / "my.yaml"))


@pytest.fixture(scope="module")
def installed_networks(empty_hosts):
    """Return each host's network before the bootstrap."""
    return {node: empty_hosts.ssh(node, LINKS_AND_ROUTES) for node in NODES}


@pytest.fixture(scope="module")
def lab(empty_hosts, installed_networks):
    assert installed_networks
    start_name_server(empty_hosts)
    bridge_filter.install_if_needed(empty_hosts, NODES, "home")
    empty_hosts.ok("bootstrap", empty_hosts.topology, "--yes", timeout=1500)
    return empty_hosts


def address_of(lab, name):
    """Wait until the owner's name server gives the address that a guest has, and return it."""

    def matching():
        address = resolve(lab, f"{name}.{DOMAIN}")
        own = lab.there("node1", f"incus exec {name} -- ip -4 address show eth0").stdout
        return address if address and f"inet {address}/" in own else ""

    return wait_for(f"the name of {name}", matching, 120)


def assert_filtered(lab, guest, askers, *, opened=OPEN, blocked=BLOCKED):
    address = address_of(lab, guest)
    for asker in askers:
        wait_for(f"{guest} to answer {asker}", lambda asker=asker: page(lab, asker, address, opened) == guest, 60)
        assert page(lab, asker, address, blocked) == "", f"{asker} reaches a blocked port of {guest}"


def assert_names_and_filters_work(lab):
    assert address_of(lab, "client") == FIXED
    wait_for("the client to find the NAS", lambda: resolve_in_guest(lab, "client", "nas") == NAS_ADDRESS, 60)
    assert_filtered(lab, "web", [PC, "client"])
    address_of(lab, "near")
    assert_filtered(lab, "db", ["near", "far"])


def test_the_lan_finds_guests_by_name_and_reaches_only_their_open_ports(lab):
    assert_names_and_filters_work(lab)
    unfiltered = address_of(lab, "fw2")
    assert page(lab, "client", unfiltered, BLOCKED) == "fw2"
    assert page(lab, "web", unfiltered, OPEN) == "", "web has no egress rule"
    assert resolve(lab, f"missing.{DOMAIN}") == ""


def test_a_guest_finds_another_guest_through_the_owners_name_server(lab):
    address = address_of(lab, "web")
    assert resolve_in_guest(lab, "client", f"web.{DOMAIN}") == address


def test_ansible_manages_a_guest_as_the_manual_describes(lab, tmp_path):
    ansible_page.offer_ansible(lab, tmp_path)
    ansible_page.follow(lab, "Install Ansible")
    token = lab.report("access", lab.topology, "--name", "laptop")["token"]
    lab.ssh(PC, f"incus remote add home {token}")
    print(listing := ansible_page.follow(lab, "List the guests"))
    assert "@servers: | |--client" in " ".join(listing.split())
    assert "client | SUCCESS" in listing
    assert "changed=2" in ansible_page.follow(lab, "Run a playbook")
    assert lab.ssh("node1", "incus exec client -- su deploy -c 'cat /etc/motd'") == "Ansible manages client.\n"
    assert "changed=0" in ansible_page.follow(lab, "Run a playbook")


def test_a_second_bootstrap_changes_nothing(lab):
    assert lab.bootstrap()["changed"] == 0


def test_changed_rules_reach_a_running_guest_on_another_host(lab):
    before = process_id(lab, "node2", "web")
    for opened, blocked in ((BLOCKED, OPEN), (OPEN, BLOCKED)):
        write_topology(lab.topology, port=opened)
        lab.ok("bootstrap", lab.topology, "--yes", "--only", "incus_network")
        assert_filtered(lab, "web", [PC], opened=opened, blocked=blocked)
    assert process_id(lab, "node2", "web") == before


@contextmanager
def ovn_acl(lab, guests, **rules):
    """Replace the ACLs of some guests with one that has these rules."""
    lab.ssh(
        "node1", "incus network acl create trial </dev/null && incus network acl edit trial", given=json.dumps(rules)
    )
    try:
        for name in guests:
            lab.ssh("node1", f"incus config device set {name} eth0 security.acls=trial")
        yield
    finally:
        for name in guests:
            lab.ssh("node1", f"incus config device set {name} eth0 security.acls=db")
        lab.ssh("node1", "incus network acl delete trial")


ALLOW = {"action": "allow", "state": "enabled"}


@pytest.mark.parametrize(
    "rules",
    [{"ingress": [ALLOW | {"source": "@internal"}]}, {"ingress": [ALLOW | {"source": "trial"}]}, {"egress": [ALLOW]}],
    ids=["internal", "name", "egress"],
)
def test_some_rules_open_a_port_for_the_guests_of_all_hosts(lab, rules):
    address = address_of(lab, "db")
    with ovn_acl(lab, ["db", "near", "far"], **rules):
        wait_for("db to answer its neighbour", lambda: page(lab, "near", address, BLOCKED) == "db", 20)
        assert page(lab, "far", address, BLOCKED) == "db"


def test_the_name_of_a_deleted_guest_disappears(lab):
    lab.ssh("node1", "incus launch -q small brief --network home </dev/null")
    address_of(lab, "brief")
    lab.ssh("node1", "incus delete -f brief")
    wait_for("the name to disappear", lambda: not resolve(lab, f"brief.{DOMAIN}"), 90)


def test_everything_survives_a_reboot_of_the_guests_host(lab):
    before = instances(lab)
    lab.ok("reboot", lab.topology, "--nodes", "node2", "--yes", timeout=900)
    assert {status for _, status in instances(lab).values()} == {"RUNNING"}
    assert instances(lab) == before
    assert_names_and_filters_work(lab)
    assert lab.bootstrap()["changed"] == 0


def start_vrrp(lab, host, guest, priority):
    """Run the host's keepalived in a guest's network namespace."""
    lab.ssh(host, "cat >/run/vrrp.conf", given=VRRP % priority)
    keepalived = "keepalived --dont-fork --vrrp -f /run/vrrp.conf --pid=/run/vrrp.pid --vrrp_pid=/run/vrrp-child.pid"
    lab.ssh(host, f"systemd-run -q -u vrrp nsenter -t {process_id(lab, host, guest)} -n {keepalived}")


def test_everything_survives_the_loss_of_the_guests_host(lab):
    start_vrrp(lab, "node2", "fw1", 200)
    start_vrrp(lab, "node3", "fw2", 100)
    wait_for("fw1 to hold the gateway", lambda: page(lab, PC, SHARED_GATEWAY, OPEN) == "fw1", 60)
    for node in ("node1", "node3"):
        lab.ssh(node, "systemctl stop meshctl-floating")
    until(lab, "node2", f"ip address | grep -F {FLOATING}/", 30)
    address_of(lab, "web")  # The answer comes from node2, which has rebooted.
    for node in ("node1", "node3"):
        lab.ssh(node, "systemctl start meshctl-floating")
    with without_power(lab, "node2"):
        wait_for("fw2 to hold the gateway", lambda: page(lab, PC, SHARED_GATEWAY, OPEN) == "fw2", 60)
        wait_for("the name server", lambda: resolve(lab, f"fw2.{DOMAIN}"), 60)
        for name in ("web", "client", "db", "near"):
            until(lab, "node1", f"timeout 20 incus exec {name} -- hostname", 300)
        assert_names_and_filters_work(lab)
    lab.ssh("node3", "systemctl stop vrrp")
    until(lab, "node2", "grep watching /run/meshctl-healing/state", 400)
    wait_for(
        "a healthy cluster",
        lambda: lab.call("doctor", lab.topology),
        400,
        accept=lambda done: done.returncode == 0,
    )


def test_the_name_server_is_removed_with_its_key(lab):
    write_topology(lab.topology, domain=None)
    assert lab.bootstrap()["ok"]
    for node in NODES:
        assert lab.ssh(node, "ss -Hlnup | grep -e nsd -e incusd; find /etc -name '*meshctl-n[as][md]*'") == ""
        assert lab.there(node, "systemctl is-enabled nsd.service").stdout.strip() == "disabled"
    assert resolve(lab, f"web.{DOMAIN}") == ""


def test_destroy_takes_the_management_nics_out_of_the_bridge(lab, installed_networks):
    for node, nic in MANAGEMENT_NICS.items():
        assert "master lan" in lab.ssh(node, f"ip -o link show {nic}")
    lab.ok("destroy", lab.topology, "--yes", "home")
    for node, nic in MANAGEMENT_NICS.items():
        after = lab.ssh(node, LINKS_AND_ROUTES)
        assert "lan" not in after
        assert {line for line in installed_networks[node].splitlines() if nic in line} <= set(after.splitlines())
