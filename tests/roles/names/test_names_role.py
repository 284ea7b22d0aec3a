"""Every host serves the zone of `incus.domain`, and the gate notices a server without a recent copy."""

from pathlib import Path

import pytest

from meshctl.agent.names import PUBLISHED
from meshctl.roles.incus_network import definitions, wanted
from meshctl.roles.names import probe
from meshctl.roles.names.files import CONFIG, PRESET, PUBLISHER, SERVER
from meshctl.roles.names.role import NamesRole
from meshctl.services.incus.resources import differing
from meshctl.topology import TopologyError, loads
from tests.clusters import cluster_of
from tests.roles import golden

DOMAIN = "guests.example.net"
ANSWER = bytes.fromhex(
    "00018400000100010000000006677565737473076578616d706c65036e65740000060001c00c0006000100000e100023c00c0a686f73746d61"
    "73746572c00c6b3c136b000000780000003c000151800000001e"
)
REFUSAL = bytes.fromhex("000180050001000000000000076578616d706c65036f72670000060001")
"""The responses of NSD 4.12 for its own zone and for another one."""


def topology(more="", domain=DOMAIN):
    text = (golden.TOPOLOGIES / "triangle.yaml").read_text()
    return loads(f"{text}floating: 172.31.0.10\nincus: {{domain: {domain}, {more}}}\n", Path("my.yaml"))


def cluster_with(age=5, publisher="active"):
    cluster = cluster_of(topology())
    for host in cluster.hosts.values():
        shown = "".join(
            f"Id={unit}\nActiveState={state}\nUnitFileState=enabled\n\n"
            for unit, state in ((SERVER, "active"), (PUBLISHER, publisher))
        )
        host.on("dpkg-query *", "nsd\tinstalled\tok\n").on("systemctl *").on("systemctl show *", shown)
        host.on("sh -c *").on("python3 - *", f"{age}\n")
    return cluster


def test_nothing_is_served_without_the_key():
    plain = golden.topology("triangle")
    assert (NamesRole(plain).render(plain.nodes[0]), wanted.name_servers(plain)) == ({}, {})
    assert "dns.zone.forward" not in wanted.overlay(plain).config


@pytest.mark.parametrize(("more", "primary"), [("", "127.0.0.1:8853"), ("zone_transfers: 5300", "10.50.1.1:5300")])
def test_nsd_listens_in_the_lan_and_asks_where_incus_listens(more, primary):
    served = topology(more)
    lines = NamesRole(served).render(served.nodes[0])[CONFIG].content.decode().splitlines()
    assert [line.split()[1] for line in lines if "ip-address:" in line] == ["172.31.0.11", "172.31.0.10"]
    assert f"    request-xfr: AXFR {primary.replace(':', '@')} NOKEY" in lines
    assert wanted.name_servers(served)["node1"] == {"core.dns_address": primary}


def test_only_ovn_networks_without_a_zone_of_their_own_get_the_domain():
    served = topology("zones: {other: {}}, networks: {a: {}, b: {zone: other}, c: {type: bridge}, d: {type: lan}}")
    zones = {one.name: one.config.get("dns.zone.forward") for one in wanted.all_networks(served)}
    assert zones == {"UPLINK": None, "overlay": DOMAIN, "a": DOMAIN, "b": "other", "c": None, "d": None}


def test_the_owner_can_add_settings_and_records_to_the_zone():
    served = topology(f"zones: {{{DOMAIN}: {{config: {{network.nat: false}}, records: {{web: [A 192.0.2.1]}}}}}}")
    (zone,), (record,) = definitions.zones_and_acls(served), definitions.child_entries(served)
    assert {"network.nat": "false", "peers.meshctl4.address": "127.0.0.1"}.items() <= zone.fields["config"].items()
    assert list(differing(record, {**record.fields, "config": {PUBLISHED: "true"}})) == [PUBLISHED]


@pytest.mark.parametrize("domain", ["a..b", "-a.b", f"{'a' * 64}.net", "Example.net", "example.net."])
def test_a_malformed_domain_is_refused(domain):
    with pytest.raises(TopologyError, match=r"a domain like guests\.example\.net"):
        topology(domain=domain)


async def test_a_second_run_changes_nothing():
    cluster = cluster_with()
    role = NamesRole(cluster.topology)
    await cluster.each(lambda node, host: role.apply(node, host, cluster))
    written, ran = list(cluster.leader.written), list(cluster.leader.ran)
    assert (written[0], f"systemctl restart {SERVER}" in ran) == (PRESET, True)
    await cluster.each(lambda node, host: role.apply(node, host, cluster))
    assert (cluster.leader.written, cluster.leader.ran, await role.verify(cluster)) == (written, ran, [])


@pytest.mark.parametrize(
    ("options", "what"), [({"age": 121}, "outdated names"), ({"publisher": "failed"}, "in the LAN get no names")]
)
async def test_the_gate_finds_old_names(options, what):
    cluster = cluster_with(**options)
    assert [what in one.what for one in await NamesRole(cluster.topology).verify(cluster)] == [True] * 3


async def test_the_gate_names_a_host_that_does_not_answer():
    cluster = cluster_with()
    cluster.hosts["node2"].on("python3 - *", status=1, stderr="timed out\n")
    (problem,) = await NamesRole(cluster.topology).verify(cluster)
    assert (problem.host, problem.seen) == ("node2", "timed out")


def test_the_probe_reads_the_serial_number_of_an_authoritative_answer_only():
    assert probe.serial_number(probe.soa_query(DOMAIN), ANSWER) == 0x6B3C136B
    with pytest.raises(ValueError, match="response code 5"):
        probe.serial_number(probe.soa_query("example.org"), REFUSAL)
