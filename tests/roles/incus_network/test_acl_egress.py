"""An egress rule without a destination ends at the router of an OVN network, and is unchanged on a bridge."""

from pathlib import Path

import pytest

from meshctl.roles.incus_network import acl_egress
from meshctl.roles.incus_network.definitions import zones_and_acls
from meshctl.topology import loads
from tests.roles import golden

RULES = "[{action: allow}, {action: allow, destination: 10.20.1.9}, {action: drop}]"
NIC = "instances: {a: {networks: {eth0: {network: %s, acls: [out]}}}}"
LAN = "networks: {home: {type: lan}}"


def declared(incus):
    text = (golden.TOPOLOGIES / "triangle.yaml").read_text() + f"incus: {{acls: {{out: {{egress: {RULES}}}}}, {incus}}}"
    (acl,) = (one for one in zones_and_acls(loads(text, Path("t.yaml"))) if one.name == "out")
    return acl


@pytest.mark.parametrize(
    ("incus", "destination"),
    [
        ("networks: {own: {acls: [out]}, home: {type: lan}}", "@external"),
        (f"{LAN}, {NIC % 'overlay'}", "@external"),
        (
            f"{LAN}, profiles: {{p: {{devices: {{e: {{type: nic, network: overlay, security.acls: out}}}}}}}}",
            "@external",
        ),
        ("", "@external"),
        (LAN, None),
        (f"{LAN}, {NIC % 'home'}", None),
        ("networks: {own: {acls: [out]}, nat: {type: bridge, acls: [out]}}", None),
    ],
    ids=["network", "interface", "device", "no bridge", "unused beside a bridge", "lan", "both"],
)
def test_only_an_open_rule_for_ovn_gets_a_destination(incus, destination):
    assert [rule.get("destination") for rule in declared(incus).fields["egress"]] == [destination, "10.20.1.9", None]


def test_the_plan_names_the_traffic_that_stops_only_once():
    acl = declared("")
    (note,) = acl_egress.notes([acl], {acl.path: {"egress": [{"action": "allow"}]}})
    assert note.startswith("instances with the ACL out stop reaching the other instances")
    assert not list(acl_egress.notes([acl], {acl.path: acl.fields}))
    assert not list(acl_egress.notes([acl], {}))
