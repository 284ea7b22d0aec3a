"""Ports of running instances that Incus has left out when the ACLs of their network changed."""

import pytest

from meshctl.agent.instances.inventory import NIC, Device, Instance
from meshctl.roles.incus_network import acl_ports, nb

UUID = "01234567-0123-0123-0123-0123456789ab"
GROUPS = {"web": "incus_acl1", "ssh": "incus_acl2"}


def corrections(of_network, of_nic, groups=(), rules=()):
    one = Instance(1, "a", "default", "node1", config={"volatile.uuid": UUID}, devices={"eth0": Device(NIC, of_nic)})
    port = nb.Port(f"incus-net3-instance-{UUID}-eth0", "P", ("incus_net3", *groups), rules)
    found = acl_ports.stale_ports(
        {3: acl_ports.Network("default", GROUPS, of_network)}, [one], [nb.Port("router", "R"), port]
    )
    return [" ".join(command) for each in found for command in each.commands]


@pytest.mark.parametrize(
    ("of_network", "of_nic", "groups", "rules", "expected"),
    [
        ("", "", (), (), []),
        ("web", "ssh", ("incus_acl1", "incus_acl2"), ("A",), []),
        ("web, ssh", "", ("incus_acl1",), ("A",), ["add Port_Group incus_acl2 ports P"]),
        ("", "ssh", ("incus_acl1", "incus_acl2"), ("A",), ["remove Port_Group incus_acl1 ports P"]),
        ("", "", (), ("A",), ["remove Port_Group incus_net3 acls A"]),
    ],
)
def test_a_port_has_the_acls_of_its_network_and_of_its_nic(of_network, of_nic, groups, rules, expected):
    assert corrections({"security.acls": of_network}, {"security.acls": of_nic}, groups, rules) == expected


def test_the_first_acl_brings_the_default_rules_with_the_action_of_the_nic():
    network = {"security.acls": "web", "security.acls.default.egress.action": "drop"}
    added, ingress, _, egress, _ = corrections(network, {"security.acls.default.egress.action": "allow"})
    assert added == "add Port_Group incus_acl1 ports P"
    assert 'action=reject log=false match="outport' in ingress
    assert 'action=allow log=false match="inport' in egress
