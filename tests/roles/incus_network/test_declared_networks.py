"""Networks, ACLs and DNS zones that the topology declares."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from meshctl.roles.incus_network.role import IncusNetworkRole
from meshctl.topology import loads
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.incus_network.declared import answer, apply, hosts, topology, verify

__all__ = ["hosts", "topology"]  # the fixtures


async def test_only_the_entries_within_networks_and_zones_are_harmless_for_the_smoke_test(topology, hosts):
    commands, harmless = hosts["node1"].ran, []

    @contextmanager
    def harmless_part():
        start = len(commands)
        yield
        harmless.extend(commands[start:])

    cluster = replace(incusworld.cluster(topology, hosts, []), harmless_part=harmless_part)
    await IncusNetworkRole(topology).apply(topology.nodes[0], cluster.leader, cluster)
    assert {line.rpartition("/")[2] for line in harmless} == {"records", "forwards", "load-balancers", "peers"}


async def test_all_is_made_once_as_declared_and_in_the_order_in_which_one_names_the_other(topology, hosts, incus):
    await apply(topology, hosts)
    assert await verify(topology, hosts) == []
    posts = [line.rsplit(" ", 1)[1] for line in hosts["node1"].ran if " POST " in line]
    assert [path for path in posts if "?target" not in path][2:] == [
        "/1.0/network-zones",
        "/1.0/network-acls",
        "/1.0/network-acls",
        "/1.0/networks",
        "/1.0/networks",
        "/1.0/networks",
        "/1.0/networks",
        "/1.0/network-zones/example.net/records",
        "/1.0/networks/web/forwards",
        "/1.0/networks/web/forwards",
        "/1.0/networks/web/load-balancers",
        "/1.0/networks/web/peers",
        "/1.0/networks/db/peers",
    ]
    assert list(incus.declared["/1.0/network-acls"]) == ["admin", "web"]
    assert incus.networks["web"]["config"] == {
        "network": "UPLINK",
        "ipv4.address": "10.20.1.1/24",
        "ipv4.nat": "true",
        "ipv6.address": "none",
        "bridge.mtu": "1442",
        "security.acls": "web",
        "dns.zone.forward": "example.net",
        "user.meshctl": "true",
    }
    parents = {name: incus.of_members["dmz", name] for name in hosts}
    assert parents == {"node1": {"parent": "eth4"}, "node2": {"parent": "eth5"}, "node3": {"parent": "eth4"}}
    balancer = incus.declared["/1.0/networks/web/load-balancers"]["203.0.113.52"]
    assert balancer["backends"][1] == {"name": "10.20.1.11", "target_address": "10.20.1.11", "target_port": ""}
    assert balancer["ports"] == [
        {"protocol": "tcp", "listen_port": "80,443", "target_backend": ["10.20.1.10", "10.20.1.11"]}
    ]
    assert await apply(topology, hosts) == []


@pytest.mark.parametrize(
    ("without", "what"),
    [
        ("incus-net3-lb-203.0.113.50-tcp", "OVN has no load balancer for 203.0.113.50 on the network web"),
        ("incus-net3-lr-lrp-peer-net4", "OVN has no peering from web to db"),
        ("10.20.2.1/24", "OVN has no router for the network db"),
        ("incus_acl1_net3", "OVN has no port group for each ACL of web"),
    ],
)
async def test_what_ovn_lacks_is_found(topology, hosts, without, what):
    await apply(topology, hosts)
    answer(hosts["node1"], without)
    assert what in await verify(topology, hosts)


async def test_what_is_no_longer_named_is_left_and_told(topology, hosts, incus):
    await apply(topology, hosts)
    notes = []
    assert await apply(golden.topology("triangle"), hosts, notes) == []
    assert [note.split(";")[0] for note in notes] == [
        f"the network {name!r} was removed from the topology but still exists in Incus"
        for name in ("lan", "dmz", "web", "db")
    ]


@pytest.mark.parametrize(("number", "changes"), [("0", 1), ("7", 0)])
async def test_the_sequence_number_of_ovn_is_started(topology, hosts, number, changes):
    hosts["node1"].on("ovn-nbctl * get NB_Global . nb_cfg", f"{number}\n")
    await apply(topology, hosts)
    assert sum(line.endswith("nb_cfg=1") for line in hosts["node1"].ran) == changes


async def test_the_zone_of_the_domain_is_created_before_the_overlay_that_names_it(topology, hosts):
    await apply(replace(topology, incus=topology.incus.model_copy(update={"domain": "guests.example.net"})), hosts)
    zone, overlay, *_ = (
        line for line in hosts["node1"].ran if '"name": "guests.' in line or '"name": "overlay"' in line
    )
    assert (zone.split()[-1], '"dns.zone.forward": "guests.example.net"' in overlay) == ("/1.0/network-zones", True)


async def test_a_health_check_is_off_while_its_load_balancer_is_created_or_edited(topology, hosts, incus):
    def with_backends(addresses):
        section = f"{{ports: ['tcp 80 -> {addresses}'], config: {{healthcheck: true}}}}"
        text = topology.source.read_text().replace('["tcp 80,443 -> 10.20.1.10,10.20.1.11"]', section)
        return loads(text, topology.source)

    def config():
        return incus.declared["/1.0/networks/web/load-balancers"]["203.0.113.52"]["config"]

    first = with_backends("10.20.1.10")
    await apply(first, hosts)
    assert (config()["healthcheck"], await verify(first, hosts)) == ("false", [])
    config()["healthcheck"] = "true"
    await apply(first, hosts)
    assert config()["healthcheck"] == "true"
    await apply(with_backends("10.20.1.10,10.20.1.12"), hosts)
    assert config()["healthcheck"] == "false"
