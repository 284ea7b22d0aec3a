import json
import re
from collections.abc import Callable
from dataclasses import replace
from ipaddress import IPv4Interface, IPv6Interface, IPv6Network

import pytest

from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Result, text
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_network import checks, nb, wanted
from meshctl.roles.incus_network.dns import with_name_servers
from meshctl.services import incus as incusapi
from meshctl.services import tls
from meshctl.services.incus import Resource, overlay
from meshctl.topology import Topology
from meshctl.topology.networks import NetworkSection
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, KilledError, World
from tests.roles import golden
from tests.roles.incus.running_cluster import resource
from tests.roles.incus_network.declared import apply, verify
from tests.roles.incus_network.northbound import DATA, NORTHBOUND

ADDRESSES = "ssl:10.50.1.1:6641,ssl:10.50.1.2:6641,ssl:10.50.1.3:6641"


# Pure parts


def test_networks_of_a_lab_cluster() -> None:
    networks = incusapi.networks(json.loads((DATA / "networks.json").read_text()))
    assert sorted(networks) == ["UPLINK", "overlay"]
    assert networks["overlay"].created_on(["node1", "node2", "node3"])
    assert networks["overlay"].config["bridge.mtu"] == "1442"


def test_routers_of_a_lab_cluster() -> None:
    found = nb.routers(NORTHBOUND)
    assert found.router("10.158.0.1/24") == "incus-net2-lr"
    assert found.router("10.99.0.1/24") is None
    assert found.chassis("incus-net2-lr") == {"node1", "node2", "node3"}


def test_routers_of_an_earlier_incus_are_overlooked() -> None:
    ports, groups, chassis = NORTHBOUND.splitlines()
    old = ports.replace(
        '["incus-net2-lr-lrp-ext"', '["incus-net1-lr-lrp-int","10.158.0.1/24"],["incus-net2-lr-lrp-ext"'
    )
    assert nb.routers(f"{old}\n{groups}\n{chassis}").router("10.158.0.1/24") == "incus-net2-lr"


def test_a_group_with_one_chassis_is_no_set() -> None:
    """RFC 7047: a set of one element may be the element."""
    group = '{"data":[["incus-net2",["uuid","a"]]],"headings":["name","ha_chassis"]}'
    chassis = '{"data":[[["uuid","a"],"node3"]],"headings":["_uuid","chassis_name"]}'
    ports = '{"data":[],"headings":["name","networks"]}'
    assert nb.routers(f"{ports}\n{group}\n{chassis}").chassis("incus-net2-lr") == {"node3"}


def test_mtu_leaves_room_for_the_tunnel_on_the_narrowest_cable(triangle: Topology) -> None:
    assert overlay.mtu(triangle) == 1442
    narrow = replace(triangle, cables=(replace(triangle.cables[0], mtu=1400), *triangle.cables[1:]))
    assert overlay.mtu(narrow) == 1342
    assert wanted.overlay(narrow).config["bridge.mtu"] == "1342"


def test_without_an_uplink_the_overlay_stands_alone(triangle: Topology) -> None:
    alone = replace(triangle, uplink=None)
    assert wanted.uplink(alone) is None
    assert wanted.overlay(alone).config["network"] == "none"


def test_every_hosts_own_nic_is_the_uplinks_parent(triangle: Topology) -> None:
    nodes = (replace(triangle.nodes[0], uplink_nic="enp5s0"), *triangle.nodes[1:])
    uplink = wanted.uplink(replace(triangle, nodes=nodes))
    assert uplink
    assert uplink.per_member == {
        "node1": {"parent": "enp5s0"},
        "node2": {"parent": "eth3"},
        "node3": {"parent": "eth3"},
    }


def uplinked(topology: Topology, **update: object) -> Topology:
    """With other values for its uplink."""
    return replace(topology, uplink=topology.uplink.model_copy(update=update))


def test_ipv6_beside_ipv4(triangle: Topology) -> None:
    dual = uplinked(triangle, gateway6=IPv6Interface("2001:db8:7::1/64"), routes=[IPv6Network("2001:db8:8::/56")])
    assert wanted.uplink(dual).config == {
        "ipv4.gateway": "203.0.113.1/24",
        "ipv4.ovn.ranges": "203.0.113.100-203.0.113.199",
        "ipv6.gateway": "2001:db8:7::1/64",
        "ipv6.routes": "2001:db8:8::/56",
    }
    config = wanted.overlay(dual).config
    assert (config["ipv4.address"], config["ipv6.nat"]) == ("10.158.0.1/24", "true")
    assert re.fullmatch(r"fd[0-9a-f:]+::1/64", config["ipv6.address"])
    own = {"network_address6": IPv6Interface("2001:db8:8::1/64"), "network_nat6": False}
    untranslated = replace(dual, incus=dual.incus.model_copy(update=own))
    config = wanted.overlay(untranslated).config
    assert (config["ipv6.address"], config["ipv6.nat"]) == ("2001:db8:8::1/64", "false")
    assert wanted.uplink(untranslated).config["ovn.ingress_mode"] == "routed"


def test_the_router_leaves_a_further_networks_ipv6_addresses_to_instances(triangle: Topology) -> None:
    def mode(**more: object) -> str | None:
        section = NetworkSection(address6=IPv6Interface("2001:db8:8:1::1/64"), **more)
        incus = triangle.incus.model_copy(update={"networks": {"web": section}})
        return wanted.uplink(replace(triangle, incus=incus)).config.get("ovn.ingress_mode")

    assert [mode(nat6=False), mode(), mode(nat6=False, uplink="none")] == ["routed", None, None]


def test_with_ipv6_alone_instances_get_no_ipv4_that_leads_nowhere(triangle: Topology) -> None:
    alone = uplinked(triangle, gateway=None, range=None, gateway6=IPv6Interface("2001:db8:7::1/64"))
    assert wanted.uplink(alone).config == {"ipv6.gateway": "2001:db8:7::1/64"}
    assert wanted.overlay(alone).config["ipv4.address"] == "none"
    stated = alone.incus.model_copy(update={"network_address": IPv4Interface("10.158.0.1/24")})
    assert wanted.overlay(replace(alone, incus=stated)).config["ipv4.address"] == "10.158.0.1/24"


# First run, second run


async def test_instances_get_the_hosts_own_name_servers(triangle, hosts, incus) -> None:
    """Those behind the service on the host itself; a network that is there stays as it is."""
    hosts["node1"].files["/etc/resolv.conf"] = text("nameserver 127.0.0.53\n")
    hosts["node1"].files["/run/systemd/resolve/resolv.conf"] = text("nameserver 192.0.2.53\nnameserver fd00::53\n")
    await apply(triangle, hosts)
    assert incus.networks["UPLINK"]["config"]["dns.nameservers"] == "192.0.2.53"
    hosts["node1"].files["/etc/resolv.conf"] = text("nameserver 192.0.2.99\n")
    await apply(triangle, hosts)
    assert incus.networks["UPLINK"]["config"]["dns.nameservers"] == "192.0.2.53"
    assert await verify(triangle, hosts) == []


async def test_a_cluster_of_an_earlier_meshctl_keeps_its_gateway_for_names(triangle, hosts, incus) -> None:
    await apply(triangle, hosts)
    hosts["node1"].files["/etc/resolv.conf"] = text("nameserver 192.0.2.53\n")
    assert await apply(triangle, hosts) == []
    held = uplinked(triangle, bgp=golden.topology("uplink").uplink.bgp)  # by a host, which never answers
    assert (await with_name_servers(hosts["node1"], held, wanted.uplink(held), seen(incus))).config[
        "dns.nameservers"
    ] == "192.0.2.53"


@pytest.mark.parametrize("servers", ["", "192.0.2.53"])
async def test_networks_hear_of_another_gateway(triangle, hosts, incus, servers: str) -> None:
    """Incus 6.0 tells them when the name servers change, and of nothing else."""
    await apply(triangle, hosts)
    config = incus.networks["UPLINK"]["config"]
    config.update({"dns.nameservers": servers} if servers else {})
    hosts["node1"].ran.clear()
    six = uplinked(triangle, gateway6=IPv6Interface("2001:db8:7::1/64"))
    await apply(six, hosts)
    changes = [
        json.loads(line.split(" -d ")[1].rsplit(" /", 1)[0])["config"]
        for line in hosts["node1"].ran
        if "UPLINK" in line
    ]
    alike = f"{servers},{servers}" if servers else "203.0.113.1,2001:db8:7::1"
    assert changes == [{"ipv6.gateway": "2001:db8:7::1/64", "dns.nameservers": alike}, {"dns.nameservers": servers}]
    assert await apply(six, hosts) == []


def seen(incus: World) -> Resource:
    return incusapi.networks([{"locations": ["node1", "node2", "node3"], **incus.networks["UPLINK"]}])["UPLINK"]


async def test_the_networks_are_created_once(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    await apply(triangle, hosts)
    assert incus.config["network.ovn.northbound_connection"] == ADDRESSES
    assert incus.networks["UPLINK"]["config"]["ipv4.ovn.ranges"] == "203.0.113.100-203.0.113.199"
    assert incus.networks["overlay"]["config"]["bridge.mtu"] == "1442"
    assert incus.devices == {"eth0": {"type": "nic", "name": "eth0", "network": "overlay"}}
    assert await verify(triangle, hosts) == []
    assert await apply(triangle, hosts) == []


async def test_the_key_goes_through_stdin_in_one_piece_with_the_endpoints(
    triangle: Topology, hosts: dict[str, IncusHost]
) -> None:
    """Set one by one, Incus connects after each and fails: "unknown network protocol"."""
    await apply(triangle, hosts)
    assert not any("KEY" in line for line in incusworld.changes(hosts))
    assert sorted(json.loads(hosts["node1"].stdins[0])["config"]) == [
        "network.ovn.ca_cert",
        "network.ovn.client_cert",
        "network.ovn.client_key",
        "network.ovn.northbound_connection",
    ]


async def test_a_renewed_certificate_reaches_incus(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await apply(triangle, hosts)
    assert not [line for line in incusworld.changes(hosts) if "restart incus" in line]
    hosts["node1"].files[tls.CERTIFICATE] = text("NEW\n")
    for host in hosts.values():
        host.on("touch *")
    await apply(triangle, hosts)
    assert incus.config["network.ovn.client_cert"] == "NEW\n"
    assert [host.ran[-1] for host in hosts.values()] == ["systemctl restart incus.service"] * 3


async def test_an_interrupted_renewal_restarts_the_remaining_members_and_waits_for_them(triangle, hosts, incus):
    await apply(triangle, hosts)
    incus.refusals_after_restart = 2
    hosts["node3"].on("sh -c *incus-restart", "/run/meshctl-incus-restart\n")
    assert await apply(triangle, hosts) == ["node3: systemctl restart incus.service"]
    assert incus.unconnected == {"node3": 0}


async def test_a_changed_mtu_is_patched(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    await apply(triangle, hosts)
    incus.networks["overlay"]["config"]["bridge.mtu"] = "1500"
    assert await verify(triangle, hosts) == ["the setting bridge.mtu of network overlay differs from the topology"]
    await apply(triangle, hosts)
    assert hosts["node1"].ran[-1] == (
        'incus query --wait -X PATCH -d {"config": {"bridge.mtu": "1442"}} /1.0/networks/overlay'
    )


@pytest.mark.parametrize("command", ["incus admin init", "incus query --wait -X POST", "incus profile"])
async def test_killed_before_a_command(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World, command: str
) -> None:
    incus.killed_before = command
    with pytest.raises(KilledError):
        await apply(triangle, hosts)
    incus.killed_before = ""
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_incus_is_restarted_where_an_online_host_is_no_gateway(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await apply(triangle, hosts)
    incus.status["node2"] = "Evacuated"
    hosts["node1"].on("ovn-nbctl *", NORTHBOUND.replace('"node3"', '"gone"').replace('"node2"', '"gone"'))
    hosts["node3"].on("systemctl restart incus.service")
    await apply(triangle, hosts)
    assert (hosts["node2"].ran, hosts["node3"].ran) == ([], ["systemctl restart incus.service"])


# Networks that are in the way


async def test_an_errored_network_is_deleted_and_made_again(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await apply(triangle, hosts)
    incus.networks["overlay"]["status"] = "Errored"
    incus.networks["overlay"]["used_by"] = ["/1.0/profiles/default"]
    hosts["node1"].ran.clear()
    await apply(triangle, hosts)
    assert [line.split(" ")[4] for line in hosts["node1"].ran] == ["DELETE", "POST"]
    assert await verify(triangle, hosts) == []


async def test_a_network_that_comes_out_errored_is_made_once_more(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    """OVN still has objects of an interrupted attempt: "object already exists"."""
    incus.failing["overlay"] = "object already exists"
    await apply(triangle, hosts)
    assert await verify(triangle, hosts) == []


async def test_an_errored_network_in_use_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    await apply(triangle, hosts)
    incus.networks["overlay"].update(status="Errored", used_by=["/1.0/instances/web"])
    with pytest.raises(RefusedError, match=r"in use by /1\.0/instances/web"):
        await apply(triangle, hosts)


async def test_a_users_network_of_that_name_is_refused(
    triangle: Topology, hosts: dict[str, IncusHost], incus: World
) -> None:
    incus.networks["overlay"] = resource("overlay", type="bridge")
    with pytest.raises(RefusedError, match="of type bridge"):
        await apply(triangle, hosts)
    assert incus.networks["overlay"]["type"] == "bridge"


async def test_a_network_that_a_member_could_not_start_is_named(triangle, hosts, incus) -> None:
    await apply(triangle, hosts)
    incus.unavailable = {("overlay", "node2")}
    assert await verify(triangle, hosts) == ["network overlay is unavailable on this member"]


async def test_a_users_nic_is_kept_and_told(triangle: Topology, hosts: dict[str, IncusHost], incus: World) -> None:
    incus.devices["eth0"] = {"type": "nic", "network": "lan", "name": "eth0"}
    notes: list[str] = []
    await apply(triangle, hosts, notes)
    assert notes == ["the default profile of Incus keeps its existing eth0 (network=lan)"]


async def test_without_certificates_nothing_is_changed(triangle: Topology, hosts: dict[str, IncusHost]) -> None:
    del hosts["node1"].files[tls.KEY]
    with pytest.raises(HostError, match=r"there is no /etc/ovn/pki/key\.pem"):
        await apply(triangle, hosts)
    assert incusworld.changes(hosts) == []


# The gate


def wrong_endpoint(incus: World, _hosts: dict[str, IncusHost]) -> None:
    incus.config["network.ovn.northbound_connection"] = "ssl:10.50.1.9:6641"


def errored(incus: World, _hosts: dict[str, IncusHost]) -> None:
    incus.networks["overlay"]["status"] = "Errored"


def partial(incus: World, _hosts: dict[str, IncusHost]) -> None:
    incus.networks["UPLINK"]["locations"] = ["node1"]


def another_database(_incus: World, hosts: dict[str, IncusHost]) -> None:
    hosts["node1"].on("ovn-nbctl *", NORTHBOUND.replace("10.158.0.1/24", "10.159.0.1/24"))


def no_database(_incus: World, hosts: dict[str, IncusHost]) -> None:
    hosts["node1"].on("ovn-nbctl *", status=1, stderr="database connection failed (Connection refused)")


def chassis_lost(_incus: World, hosts: dict[str, IncusHost]) -> None:
    """As after an evacuation, and once after a restore."""
    hosts["node1"].on("ovn-nbctl *", NORTHBOUND.replace('"node3"', '"gone"'))


def rival(_incus: World, hosts: dict[str, IncusHost]) -> None:
    """Seen after Incus was set up again: instances got no reply from the uplink, because another router took it."""
    old = '["incus-net1-lr-lrp-ext","203.0.113.100/24"],["incus-net2-lr-lrp-ext"'
    hosts["node1"].on("ovn-nbctl *", NORTHBOUND.replace('["incus-net2-lr-lrp-ext"', old))


def silent_gateway(_incus: World, hosts: dict[str, IncusHost]) -> None:
    hosts["node2"].on("perl - *", status=1)


def uplink_down(_incus: World, hosts: dict[str, IncusHost]) -> None:
    hosts["node2"].on("perl - *", status=2, stderr="eth3: Network is down\n")


def no_nic(incus: World, _hosts: dict[str, IncusHost]) -> None:
    incus.devices.clear()


@pytest.mark.parametrize(
    ("fault", "what"),
    [
        (wrong_endpoint, "Incus has the wrong OVN address"),
        (errored, "network overlay is not ready on every member"),
        (partial, "network UPLINK is not ready on every member"),
        (another_database, "OVN has no router for the network overlay"),
        (no_database, "OVN's northbound database does not answer over TLS"),
        (chassis_lost, "not every host can be the gateway of incus-net2-lr"),
        (
            rival,
            (
                "OVN's router incus-net1-lr has the same uplink address as incus-net2-lr, "
                "and receives packets meant for incus-net2-lr"
            ),
        ),
        (silent_gateway, "the uplink's gateway does not answer on eth3"),
        (uplink_down, "the uplink's gateway does not answer on eth3"),
        (no_nic, "the default profile has no NIC"),
    ],
)
async def test_the_gate_names_the_fault(
    triangle: Topology,
    hosts: dict[str, IncusHost],
    incus: World,
    fault: Callable[[World, dict[str, IncusHost]], None],
    what: str,
) -> None:
    await apply(triangle, hosts)
    fault(incus, hosts)
    assert await verify(triangle, hosts) == [what]


def test_the_northbound_database_is_asked_over_tls_at_all_addresses(triangle: Topology) -> None:
    argv = nb.routers_command(FakeHost(), triangle)
    assert f"--db={ADDRESSES}" in argv
    assert argv[argv.index("-p") + 1] == "/etc/ovn/pki/key.pem"


def test_an_answer_that_is_no_listing_is_a_problem(triangle: Topology) -> None:
    (problem,) = checks.router(triangle, "node1", Result(("ovn-nbctl",), 0, "hello\n", ""))
    assert problem.seen == "hello"


async def test_an_overlay_that_a_later_member_is_not_written_down_for(
    triangle: Topology, incus: World, hosts: dict[str, IncusHost]
) -> None:
    """Incus starts it there all the same; posting it again is "Network is not in pending state"."""
    await apply(triangle, hosts)
    incus.networks["overlay"]["locations"] = ["node1", "node2"]
    assert await apply(triangle, hosts) == []
    assert await verify(triangle, hosts) == []
    incus.networks["UPLINK"]["locations"] = ["node1", "node2"]
    assert await verify(triangle, hosts) == ["network UPLINK is not ready on every member"]
