"""The changed rules of an ACL reach the bridged NICs of every member."""

from pathlib import Path

import pytest

from meshctl.roles.incus_network.acl_reload import PENDING
from meshctl.topology import loads
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.incus_network.declared import NETWORKS, apply, hosts, topology, verify

__all__ = ["hosts", "topology"]  # the fixtures

PATH = "/1.0/network-acls/web"


def edited(*edits):
    text = (golden.TOPOLOGIES / "triangle.yaml").read_text() + NETWORKS
    for old, new in edits:
        assert old in text
        text = text.replace(old, new)
    return loads(text, Path("nets.yaml"))


OTHER_PORT = ("destination_port: 443", "destination_port: 8443")


def requests(hosts):
    """Return the number of changes of the ACL that each host has received."""
    return [sum(line.endswith(PATH) for line in host.ran) for host in hosts.values()]


async def test_each_member_gets_one_request_for_a_changed_rule(topology, hosts, incus):
    await apply(topology, hosts)
    assert requests(hosts) == [0, 0, 0]
    for _ in range(2):
        await apply(edited(OTHER_PORT), hosts)
        assert requests(hosts) == [1, 1, 1]
    acl = incus.declared["/1.0/network-acls"]["web"]
    assert (acl["ingress"][0]["destination_port"], acl["config"]) == ("8443", {"user.meshctl": "true"})


async def test_an_interrupted_change_is_reported_and_continued(topology, hosts, incus):
    await apply(topology, hosts)
    changed = edited(OTHER_PORT)
    incus.killed_before = "incus query --wait -X PUT"
    with pytest.raises(incusworld.KilledError):
        await apply(changed, hosts)
    incus.killed_before = ""
    assert incus.declared["/1.0/network-acls"]["web"]["config"][PENDING] == "node2,node3"
    problem = "instances on a bridge may still have the old rules of the network ACL web"
    assert await verify(changed, hosts) == [problem, problem]
    await apply(changed, hosts)
    assert (requests(hosts), await verify(changed, hosts)) == ([1, 1, 1], [])


async def test_a_cluster_without_a_bridge_needs_one_request(hosts):
    no_bridge = ("    lan: {type: bridge, address: 10.30.0.1/24}\n", "")
    await apply(edited(no_bridge), hosts)
    await apply(edited(no_bridge, OTHER_PORT), hosts)
    assert requests(hosts) == [1, 0, 0]


@pytest.mark.parametrize(("network", "exists"), [("lan", True), ("web", False)])
async def test_the_acl_for_dhcp_exists_only_for_a_filtered_nic_on_a_bridge(hosts, incus, network, exists):
    entry = f"  instances: {{a: {{networks: {{eth0: {{network: {network}, acls: [admin]}}}}}}}}\n"
    filtered = edited(("  zones:\n", f"{entry}  zones:\n"))
    await apply(filtered, hosts)
    assert ("meshctl-dhcp" in incus.declared["/1.0/network-acls"]) is exists
    assert await apply(filtered, hosts) == []
