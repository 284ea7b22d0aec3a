"""The management NIC in a bridge: given to it by the program that configures the NIC, one host after the other."""

import json
from dataclasses import replace

import pytest

from meshctl.errors import HostError, RefusedError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.nics import lan, turns
from meshctl.roles.nics.parse import Device, devices, keeper
from meshctl.roles.nics.removal import REMOVAL
from meshctl.roles.nics.role import Nics
from meshctl.services.network import hotplug
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.nics_bond.bonded_hosts import link

NETWORKD = "networkd /run/systemd/network/10-netplan-eth0.network\nclient ffaabbccdd0002\nmatch Name\n"
OWNERS = "/etc/systemd/network/10-netplan-eth0.network.d/meshctl.conf"
LOOK = " ".join(lan.LINKS)


def before(*more):
    return json.dumps([link("eth0", address="172.31.14.11"), *more])


AFTER = json.dumps([link("eth0", master="lan"), link("lan", address="172.31.14.11", kind="bridge")])


def fake(kept=NETWORKD, links=None):
    """A host that does what it is told to the bridge."""
    host = FakeHost("node1").on(LOOK, links or before()).on("cat -- *pending", status=1)
    host.on("sh -c * keeper eth0", kept).on("ip -j addr show", "[]").on("sh -c ls *")
    return host.on("sh * detach create * lan eth0 172.31.14.11", then=lambda: host.on(LOOK, AFTER))


async def run(host):
    cluster = cluster_of(golden.topology("three-ports"), {"node1": host})
    await Nics(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)
    return await lan.problems(replace(cluster, topology=replace(cluster.topology, nodes=cluster.topology.nodes[:1])))


@pytest.mark.parametrize("kept", [NETWORKD, "ifupdown\n"])
async def test_the_bridge_takes_over_and_a_second_run_changes_nothing(kept):
    host = fake(kept)
    assert await run(host) == []
    assert len(host.ran) == 1
    written = {path: host.files[path].content.decode() for path in host.written}
    if kept == NETWORKD:
        assert written.keys() == {lan.NETDEV, lan.PORT, OWNERS}
        assert "[Match]\nName=lan\n\n[DHCPv4]\nIAID=2864434397\n" in written[OWNERS]
    else:
        assert written.keys() == {lan.INTERFACES, lan.HOOK}
    assert await run(host) == []
    assert len(host.ran) == 1


@pytest.mark.parametrize(
    ("kept", "links", "why"),
    [
        ("NetworkManager\n", before(), "the NIC is configured by NetworkManager"),
        ("unread\n", before(), "does not read /etc/network/interfaces.d"),
        (
            "networkd /etc/x.network\nshared\nmatch Type\n",
            before(),
            "also applies to other NICs and matches them by Type",
        ),
        (NETWORKD, before(link("eth0.7", kind="vlan", on="eth0")), "eth0.7 would lose the parent NIC"),
        (NETWORKD, before(link("lan")), "a device named lan already exists"),
        (NETWORKD, json.dumps([link("eth0", kind="bridge")]), "eth0 is already a bridge"),
        (NETWORKD, json.dumps([link("eth0", master="br7")]), "eth0 is already a member of br7"),
    ],
)
async def test_what_cannot_be_undone_is_refused(kept, links, why):
    host = fake(kept, links)
    with pytest.raises(RefusedError, match=why):
        await run(host)
    assert host.ran == host.written == []


async def test_the_port_of_an_earlier_versions_bridge_gets_allow_hotplug_without_a_reset():
    host = fake("ifupdown\n", AFTER).on("sh -c for nic; * sh eth0")
    host.files[lan.INTERFACES] = text("auto lan\n")
    host.files[hotplug.STATE] = text("eth0=meshctl-port\nlan=eth0\n")
    for _ in range(2):
        assert await run(host) == []
        assert (host.written, len(host.ran), host.safeguards) == ([lan.INTERFACES], 1, [])
    assert b"\nallow-hotplug eth0\n" in host.files[lan.INTERFACES].content


async def test_a_finished_but_unconfirmed_bridge_does_not_count_as_settled():
    host, declared = fake(links=AFTER).on("cat -- *pending", "token boot\n"), []
    cluster = cluster_of(golden.topology("three-ports"), {"node1": host})
    await turns.converge(cluster.topology.nodes[0], host, replace(cluster, pending=lambda: declared.append(True)))
    assert declared


def test_conditions_that_a_bridge_cannot_fulfil_are_taken_back():
    kept = keeper("networkd /etc/x.network\nmatch Type\nmatch MACAddress\n")
    files = lan.bridge_files("eth0", "lan", Device("eth0", "02:00:00:00:00:01", 1500, "", "", "", frozenset()), kept)
    assert (
        "[Match]\nName=\nType=\nName=lan\n" in files["/etc/systemd/network/x.network.d/meshctl.conf"].content.decode()
    )


async def test_no_other_host_is_tried_after_one_that_was_cut_off():
    topology = golden.topology("three-ports")
    hosts = {
        node.name: FakeHost(node.name).on("cat -- *pending", status=1).on(LOOK, "no JSON")
        for node in topology.nodes[:2]
    }
    cluster, queue = cluster_of(topology, hosts), turns.ChangeQueue()
    for node, why in zip(topology.nodes, ("JSON", "because the same change failed on node1"), strict=False):
        with pytest.raises(HostError, match=why):
            await queue.converge(node, hosts[node.name], cluster)


async def test_destroy_gives_the_nic_its_addresses_back():
    topology = golden.topology("triangle")  # whatever the topology says by now
    host = FakeHost("node1").on(LOOK, AFTER).on("cat -- *pending", status=1).on("sh -c sed *", "lan eth0\n")
    host.on("sh -c for pattern;*", f"{lan.NETDEV}\n{lan.PORT}\n")
    host.on("sh * detach delete *", then=lambda: host.on(LOOK, before()))
    cluster = cluster_of(topology, {"node1": host})
    assert await REMOVAL.holdings(topology.nodes[0], host, cluster) == [
        "the bridge lan, whose addresses return to eth0"
    ]
    await REMOVAL.remove(topology.nodes[0], host, cluster)
    (ran,) = host.ran
    assert ran.endswith(f"delete networkd lan eth0 172.31.14.11 {lan.NETDEV} {lan.PORT}")


@pytest.mark.parametrize(
    ("addresses", "awaited"),
    [({"fd00::5", "10.0.0.5", "169.254.7.7"}, "10.0.0.5"), ({"fd00::5", "fd00::6"}, "fd00::5 fd00::6")],
)
def test_an_ipv6_address_does_not_stand_in_for_a_missing_lease(addresses, awaited):
    assert lan.awaited_addresses(Device("eth0", "", 1500, "", "", "", frozenset(addresses))) == awaited


def test_devices_of_a_veth_have_nothing_below():
    assert devices(json.dumps([link("eth0", kind="veth", on="x")]))["eth0"].below == ""
