"""The first rules for the NAS take no share from an instance that uses it."""

import re
from ipaddress import ip_address

import pytest
import yaml

from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.roles.firewall.nas import NasRule, nas_rules
from meshctl.roles.firewall.nas_clients import ADDRESSES, CONNTRACK, HAS_NAS_RULES
from meshctl.roles.firewall.role import CHECK, RULES, Firewall
from meshctl.roles.firewall.rules import rules
from tests.clusters import cluster_of
from tests.roles.firewall.rule_sets import behind_nat

SHARES = {"films": "172.31.21.5:/films"}
INTERFACES = """\
2: eth0    inet 172.31.21.11/24 brd 172.31.21.255 scope global eth0\\       valid_lft forever preferred_lft forever
3: eth1    inet 10.50.21.1 peer 10.50.21.2/32 scope global eth1\\       valid_lft forever preferred_lft forever
7: docker0    inet 172.17.0.1/16 scope global docker0\\       valid_lft forever preferred_lft forever
9: nat0    inet 172.20.20.1/24 scope global nat0\\       valid_lft forever preferred_lft forever
9: nat0    inet6 fd00:20::1/64 scope global \\       valid_lft forever preferred_lft forever
"""


def connection(source, server="172.31.21.5", seen_as="172.31.21.11"):
    """Return a line of the kernel's conntrack table."""
    return (
        f"ipv4     2 tcp      6 431999 ESTABLISHED src={source} dst={server} sport=801 dport=2049 "
        f"src={server} dst={seen_as} sport=2049 dport=801 [ASSURED] mark=0 zone=0 use=2\n"
    )


def host_with(*connections, has_nas_rules=False):
    host = FakeHost("node1").on(" ".join(CHECK)).on("systemctl *").on(" ".join(ADDRESSES), INTERFACES)
    host.on("grep -qs *", status=0 if has_nas_rules else 1)
    return host.on(f"grep -sE * {CONNTRACK}", "".join(connections), status=0 if connections else 1)


async def apply(host, **firewall):
    """Apply the role, and return its notes."""
    topology, notes = behind_nat(shares=SHARES, firewall=firewall), []
    await Firewall(topology).apply(topology.nodes[0], host, cluster_of(topology, [host], note=notes.append))
    return notes


async def test_instances_that_use_the_nas_stop_the_run_until_the_advice_is_followed():
    host = host_with(connection("172.20.20.64"), connection("fd00:20::10", "fd00:21::5", "fd00:21::11"))
    with pytest.raises(RefusedError, match=r"172\.20\.20\.64, fd00:20::10") as refused:
        await apply(host, nas_clients=["172.20.20.9"])
    assert (host.written, host.ran) == ([], [])
    advised = yaml.safe_load(re.search(r"`(.*)`", refused.value.advice)[1])["firewall"]
    assert advised == {"nas_clients": ["172.20.20.9/32", "172.20.20.64", "fd00:20::10"]}
    await apply(host, **advised)
    assert RULES in host.written


async def test_connections_that_the_rules_do_not_affect_only_lead_to_a_note():
    of_host, of_docker = connection("172.31.21.11"), connection("172.17.0.2")
    to_other_server = connection("172.20.20.10", server="172.31.21.6")
    without_nat = connection("172.20.20.10", seen_as="172.20.20.10")
    [note] = await apply(host_with(of_host, of_docker, to_other_server, without_nat))
    assert "firewall.nas_clients" in note


async def test_an_instance_that_is_no_longer_admitted_cannot_hold_up_later_runs():
    host = host_with(connection("172.20.20.64"), has_nas_rules=True)
    assert await apply(host) == []
    assert RULES in host.written


def test_the_rules_for_the_nas_are_recognised_in_the_file():
    marker = HAS_NAS_RULES[2]
    with_shares, without = behind_nat(shares=SHARES), behind_nat()
    assert marker in rules(with_shares, with_shares.nodes[0])
    assert marker not in rules(without, without.nodes[0])


@pytest.mark.parametrize(
    ("bridge", "versions"),
    [
        ({}, [4, 6]),
        ({"nat": False}, []),
        ({"nat6": False}, [4]),
        ({"nat": False, "nat6": True}, [6]),
        ({"nat": False, "config": {"ipv4.nat": True}}, [4]),
    ],
)
def test_instances_with_their_own_addresses_keep_the_nas(bridge, versions):
    assert [rule.version for rule in nas_rules(behind_nat(bridge, shares=SHARES))] == versions


@pytest.mark.parametrize(
    ("share", "server", "ports"),
    [
        ({"source": "//nas/films", "options": "ip=192.0.2.5"}, "192.0.2.5", (139, 445)),
        ({"source": "192.0.2.5:/a", "options": "vers=3,mountport=892,port=0"}, "192.0.2.5", (111, 892, 2049)),
        ({"source": "192.0.2.5:/a", "options": "port=70000,mountport=x"}, "192.0.2.5", (111, 2049)),
    ],
)
def test_mount_options_can_name_the_server_and_its_ports(share, server, ports):
    found = nas_rules(behind_nat({"nat6": False}, shares={"one": share, "same": share}))
    assert found == [NasRule(4, ("nat0",), ip_address(server), ports)]
