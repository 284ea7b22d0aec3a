"""The observer keeps the limits of OVN's routers in place, and reloads a firewall that was flushed."""

import json
from pathlib import Path

import pytest

from meshctl.agent.observer import packet_filter
from meshctl.agent.observer.router_filter import RouterFilter, corrections, present_acls
from meshctl.agent.observer.router_rules import Acl, wanted_acls
from tests.fakes.system import SimulatedSystem

LISTING = (Path(__file__).parent / "data/router-acls.json").read_text()
"""The output of OVN 25.03 for a switch with meshctl's ACLs, of which node2 has added three, and one without ACLs."""
SWITCH = "incus-net2-ls-ext"
LIMITS = {
    "hosts": ["172.31.21.11/32"],
    "closed": ["172.31.21.11/32", "169.254.0.0/16"],
    "private": ["192.168.0.0/16"],
    "published": ["53", "7480"],
    "tenant_networks": ["shop"],
    "projects_with_networks": [],
    "clients": [],
    "nas_clients": [],
    "nas_ports": ["2049"],
}
SETTINGS = {
    "name": "node1",
    "hosts": {"node1": "", "node2": ""},
    "nbctl": [],
    "limits": LIMITS,
}


def rows(project="default", name="overlay", uplink="UPLINK", address="172.31.21.200"):
    return [
        (1, "default", "UPLINK", "ipv4.gateway", "172.31.21.1/24"),
        (2, project, name, "network", uplink),
        (2, project, name, "volatile.network.ipv4.address", address),
        (3, "default", "other", "listen_address", "192.168.1.90"),
        (4, "blog", "other", "listen_address", "192.168.1.91"),
    ]


def matches(action, **network):
    return " ".join(
        acl.match for acl in wanted_acls(rows(**network), LIMITS, "node1", [])[SWITCH] if acl.action == action
    )


@pytest.mark.parametrize(
    ("project", "name", "is_of_tenant"),
    [("default", "overlay", False), ("default", "shop", True), ("blog", "overlay", True)],
)
def test_private_ranges_are_closed_only_to_tenants(project, name, is_of_tenant):
    dropped = matches("drop", project=project, name=name)
    assert "169.254.0.0/16" in dropped
    assert ("192.168.0.0/16" in dropped) == is_of_tenant


def test_a_tenant_reaches_its_name_server_and_only_its_own_forwards():
    allowed = matches("allow", project="blog")
    assert [one in allowed for one in ("172.31.21.1/32", "192.168.1.91", "192.168.1.90")] == [True, True, False]
    assert "192.168.1.9" not in matches("allow", name="shop")


def test_a_tenant_may_ping_the_gateway_as_the_smoke_test_does():
    assert "(ip4.dst == {172.31.21.1/32}) && icmp" in matches("allow", name="shop")


def test_an_ipv4_address_in_the_form_of_ipv6_is_limited_too():
    assert "ip4.src == {172.31.21.200/32}" in matches("drop", address="::ffff:172.31.21.200")


def test_an_isolated_network_needs_no_acls():
    assert wanted_acls(rows(uplink="none"), LIMITS, "node1", []) == {}


def test_only_acls_that_are_outdated_or_copies_are_removed():
    kept, outdated = Acl(1, "ip4", "drop"), Acl(1, "ip6", "drop")
    arguments = corrections(SWITCH, {"a": kept, "b": outdated, "c": kept}, frozenset({kept}))
    assert " ".join(arguments) == " ".join(f"-- remove Logical_Switch {SWITCH} acls {uuid}" for uuid in "ab")


def test_the_acls_of_the_owner_are_not_seen():
    switches, acls = map(json.loads, LISTING.splitlines())
    ours = present_acls(LISTING)
    owners = acls["data"].pop()
    assert (len(ours[SWITCH]), ours["other"]) == (10, {})
    assert present_acls(f"{json.dumps(switches)}\n{json.dumps(acls)}")[SWITCH].keys() == ours[SWITCH].keys() - {
        owners[0][1]
    }


class OvnHost(SimulatedSystem):
    def __init__(self):
        super().__init__()
        self.rows, self.listing, self.listings, self.changes = rows(), LISTING, 0, []

    def sql(self, _statement):
        return [self.rows]

    def run(self, *argv, **_options):
        if argv[0] == "ip":
            return json.dumps([{"addr_info": [{"local": "2001:db8::11"}, {}]}])
        if "list" in argv:
            self.listings += 1
            return self.listing
        self.changes.append(argv)
        return ""


def test_ovn_is_asked_only_after_a_change_and_for_a_review():
    host = OvnHost()
    probe = RouterFilter(host, SETTINGS)
    for step, listings in ((0, 1), (2, 1), (30, 2)):
        host.sleep(step)
        probe.read()
        assert host.listings == listings
    host.rows = rows(address="172.31.21.201")
    probe.read()
    assert "172.31.21.201" in " ".join(host.changes[-1])


def test_a_new_network_is_limited_as_soon_as_its_switch_exists():
    host = OvnHost()
    host.listing = '{"data": []}\n{"data": []}\n'
    probe = RouterFilter(host, SETTINGS)
    probe.read()
    assert not host.changes
    host.listing = LISTING
    probe.read()
    assert "create" in host.changes[0]


def test_each_host_closes_its_own_ipv6_address_and_removes_those_of_a_former_host():
    for hosts, removed in ((SETTINGS["hosts"], 0), ({"node1": ""}, 3)):
        host = OvnHost()
        RouterFilter(host, SETTINGS | {"hosts": hosts}).read()
        (change,) = host.changes
        of_node2 = {uuid for uuid, acl in present_acls(LISTING)[SWITCH].items() if acl.host == "node2"}
        assert (len(of_node2), len(of_node2.intersection(change))) == (3, removed)
        assert change.count("external_ids:host=node1") == " ".join(change).count("2001:db8::11/128") == 3


def test_the_acls_are_removed_with_the_firewall():
    host = OvnHost()
    RouterFilter(host, SETTINGS | {"limits": None}).read()
    (change,) = host.changes
    assert (change.count("remove"), change.count("create")) == (7, 0)


class FilteringHost(SimulatedSystem):
    def __init__(self, chain, unit):
        super().__init__()
        self._answers, self.reloads = {"list": chain, "is-active": f"{unit}\n"}, 0

    def run(self, _program, verb, *_arguments, **_options):
        self.reloads += verb == "reload"
        return self._answers.get(verb, "")


@pytest.mark.parametrize(
    ("chain", "unit", "reloads"),
    [("jump others", "active", 0), ("", "active", 1), ("chain input { }", "active", 1), ("", "inactive", 0)],
    ids=["loaded", "deleted", "emptied", "stopped by the owner"],
)
def test_a_flushed_firewall_is_reloaded(chain, unit, reloads):
    host = FilteringHost(chain, unit)
    packet_filter.read(host)
    assert host.reloads == reloads
