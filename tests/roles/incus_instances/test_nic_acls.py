"""The ACLs of an instance's interface."""

from pathlib import Path

import pytest

from meshctl.roles.incus_instances.differences import differences
from meshctl.roles.incus_instances.survey import KEYS, Survey
from meshctl.topology import loads
from meshctl.topology.instances import entries
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES
from tests.roles.incus_instances.instance_server import instance

INCUS = """
incus:
  acls: {web: {}, ssh: {}}
  networks: {home: {type: lan}, local: {type: bridge}}
  instances: {web: {type: virtual-machine, networks: {%s}}}
"""


def acl_changes(nics, **devices):
    """Return the new value of each changed list of ACLs of a running machine, and whether it needs a restart."""
    topology = loads((TOPOLOGIES / "triangle.yaml").read_text() + INCUS % nics, Path("my.yaml"))
    managed = " ".join(f"{name}:{key}" for name, device in devices.items() for key in device)
    survey = Survey({"web": instance({KEYS: managed}, devices, type="virtual-machine")}, {}, {})
    found = differences(cluster_of(topology), entries(topology.incus.instances)[0], survey)
    return [(one.wanted, one.needs_restart) for one in found if one.key.endswith(":security.acls")]


@pytest.mark.parametrize(
    ("network", "wanted"),
    [("overlay", "web,ssh"), ("home", "web,ssh,meshctl-dhcp"), ("local", "web,ssh,meshctl-dhcp")],
)
def test_acls_apply_at_once_and_allow_dhcp_on_a_bridge(network, wanted):
    nic = {"type": "nic", "network": network}
    assert acl_changes(f"eth0: {{network: {network}, acls: [web, ssh]}}", eth0=nic) == [(wanted, False)]


FILTERED = {"type": "nic", "network": "home", "security.acls": "web,meshctl-dhcp"}


def test_deleted_acls_are_removed_at_once():
    assert acl_changes("eth0: home", eth0=FILTERED) == [("", False)]


@pytest.mark.parametrize("nics", ["eth0: overlay", "eth0: overlay, eth1: overlay"], ids=["removed", "moved"])
def test_an_interface_keeps_its_acls_until_it_leaves_its_network(nics):
    assert acl_changes(nics, eth1=FILTERED) == [("", True)]


def test_a_new_interface_gets_its_acls_together_with_its_network():
    assert acl_changes("eth1: {network: home, acls: [web]}") == [("web,meshctl-dhcp", True)]
