"""The nics role creates, changes and removes the bond on the management NIC. `make test-stock` runs the scripts."""

import json
from dataclasses import replace

import pytest

from meshctl.errors import RefusedError, RolledBackError
from meshctl.roles.nics import bond, lan
from meshctl.roles.nics.edits import EDITS
from meshctl.roles.nics.parse import Device, Keeper, keeper
from meshctl.roles.nics.removal import REMOVAL
from meshctl.roles.nics.role import Nics
from meshctl.roles.nics.stack import Stack, stack_files
from meshctl.services.network import bonds, lan_bond
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.nics_bond.bonded_hosts import (
    ADDRESS,
    BACKUP_BOND,
    BOND,
    BONDED,
    BONDED_AND_BRIDGED,
    BONDED_VLAN,
    BRIDGED,
    LAN_NETWORK,
    MAC,
    NETWORKD,
    PLAIN,
    PLAIN_VLAN,
    VLAN_BOND,
    created_bond,
    host_with,
    link,
    topology_with,
)

NO_BOND = "management_nic: eno1"
SWITCH = "02:00:00:00:99:00"


async def apply(host, node, rest=""):
    cluster = cluster_of(topology_with(node, rest), {"node1": host})
    await Nics(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)


def script_arguments(host):
    """Record the arguments of bond.sh by name. The fake host itself joins them, which hides the empty ones."""
    found, run = {}, host.run
    names = ("program", "addresses", "hold", "top", "down", "deleted", "released", "up", "nics", "bond", "settings")

    async def recording_run(argv, **options):
        values = argv[3:]
        found.update(zip(names, values, strict=False), files=" ".join(values[len(names) :]))
        return await run(argv, **options)

    host.run = recording_run
    return found


class BondFiles(Nics):
    """Render the files that the role writes once it has looked at the host."""

    def render(self, node):
        wanted = replace(created_bond(node.management_nic), options=bonds.bond_options(node.bond))
        stack = Stack(node.installed_nic, wanted, node.management_bridge)
        top = Device(node.installed_nic, MAC, 1500, "", "", "", frozenset())
        return {**stack_files(stack, top, Keeper("ifupdown")), **stack_files(stack, top, keeper(NETWORKD))}


def test_the_files_for_ifupdown_and_for_networkd_below_netplan():
    cases = {"bond": (BOND, ""), "bond-backup": (BACKUP_BOND, ""), "bond-vlan-bridge": (VLAN_BOND, LAN_NETWORK)}
    golden.check(__file__, BondFiles, {name: topology_with(*case) for name, case in cases.items()})


@pytest.mark.parametrize(
    ("links", "node", "rest", "expected"),
    [
        (PLAIN, BOND, "", {"top": "bond0", "down": "bond0 eno2 eno1", "up": "eno1 eno2 bond0", "settings": ""}),
        (PLAIN_VLAN, VLAN_BOND, "", {"deleted": "eno1.10", "up": "eno1 eno2 eno1.10 bond0 bond0.10"}),
        (BRIDGED, BOND, LAN_NETWORK, {"top": "br-lan", "down": "bond0 eno2", "deleted": ""}),
        (BONDED, BOND, LAN_NETWORK, {"top": "br-lan", "up": "bond0 br-lan", "settings": ""}),
        (
            BONDED,
            BACKUP_BOND,
            "",
            {"down": "", "settings": f"{MAC} mode active-backup miimon 100 primary_reselect better"},
        ),
        ([*BONDED, link("eno3")], BOND.replace("eno2", "eno3"), "", {"released": "eno2", "up": "eno3", "settings": ""}),
        ([BONDED[0], link("eno2"), BONDED[2]], BOND, "", {"down": "", "nics": "eno1 eno2", "bond": "bond0"}),
        (BONDED_AND_BRIDGED, NO_BOND, LAN_NETWORK, {"deleted": "bond0", "up": "", "files": lan_bond.RECORD}),
        (BONDED_VLAN, f"{NO_BOND}.10", "", {"deleted": "bond0.10 bond0", "up": "eno1.10", "bond": ""}),
    ],
)
async def test_a_change_touches_only_the_devices_that_differ(links, node, rest, expected):
    host = host_with(links)
    arguments = script_arguments(host)
    await apply(host, node, rest)
    assert {name: arguments[name] for name in expected} == expected
    assert (arguments["program"], arguments["addresses"], arguments["hold"]) == ("ifupdown", ADDRESS, "0")
    assert host.safeguards[-1].startswith("fresh: ")


async def test_networkd_gets_the_owners_file_and_lease_for_the_bond():
    host = host_with(PLAIN, keeper=NETWORKD)
    arguments = script_arguments(host)
    await apply(host, BOND)
    drop_in = host.files["/etc/systemd/network/10-netplan-eno1.network.d/meshctl.conf"].content.decode()
    assert drop_in.endswith("Name=bond0\n\n[DHCPv4]\nIAID=2864434397\n")
    assert arguments["program"] == "networkd"
    assert await lan_bond.read_record(host) == created_bond()


@pytest.mark.parametrize(
    ("links", "node", "rest"),
    [
        (BONDED, BOND, ""),
        (BONDED_VLAN, VLAN_BOND, ""),
        (BONDED_AND_BRIDGED, BOND, LAN_NETWORK),
        (BONDED_AND_BRIDGED, "management_nic: br-lan", ""),
        ([BONDED[0], BONDED[2]], BOND, ""),
    ],
)
async def test_a_second_run_changes_nothing(links, node, rest):
    host = host_with(links)
    await apply(host, node, rest)
    assert host.ran == host.written == host.safeguards == []


@pytest.mark.parametrize(
    ("links", "node", "program", "why"),
    [
        (PLAIN, BOND, "NetworkManager", "the NIC is configured by NetworkManager"),
        (PLAIN, BOND, "ifupdown2", "the NIC is configured by ifupdown2"),
        ([PLAIN[0], link("eno2", address="10.0.0.5")], BOND, "ifupdown", "eno2 would lose the address 10.0.0.5"),
        ([PLAIN[0], link("eno2", master="br7")], BOND, "ifupdown", "eno2 is already a member of br7"),
        ([PLAIN[0], link("eno2", kind="bridge")], BOND, "ifupdown", "eno2 is not a NIC"),
        ([link("eno1", master="br7"), PLAIN[1]], BOND, "ifupdown", "eno1 is a member of br7"),
        ([*PLAIN, link("eno1.7", kind="vlan", on="eno1")], BOND, "ifupdown", "eno1.7 would lose the parent"),
        ([*BONDED, link("bond0.7", kind="vlan", on="bond0")], NO_BOND, "ifupdown", "bond0.7 would lose the parent"),
        ([*PLAIN, link("bond1", kind="bond")], BOND.replace("bond0", "bond1"), "ifupdown", "bond1 already exists"),
        (PLAIN, VLAN_BOND, "ifupdown", "there is no interface eno1.10"),
        (BONDED, "management_nic: bond0", "ifupdown", "`bond` was deleted, but meshctl has created bond0"),
        (BONDED, BOND.replace("eno1, eno2", "eno2, eno1"), "ifupdown", "neither name can change"),
    ],
)
async def test_what_cannot_be_done_safely_is_refused_before_any_change(links, node, program, why):
    host = host_with(links, keeper=f"{program}\n")
    with pytest.raises(RefusedError, match=why):
        await apply(host, node)
    assert host.ran == host.written == host.safeguards == []


async def test_the_end_of_lacp_outlasts_the_switchs_timeout_and_its_rollback_names_the_group():
    host = host_with(BONDED, partner=SWITCH).on("sh * detach *", status=1)
    arguments = script_arguments(host)
    with pytest.raises(RolledBackError) as raised:
        await apply(host, BACKUP_BOND)
    assert arguments["hold"] == str(bond.LACP_TIMEOUT)
    assert " 120 " in host.safeguards[0].rpartition(" arm ")[2]
    assert "Delete that group on the switch first" in raised.value.advice


async def test_destroy_removes_the_bridge_and_the_bond_in_one_change():
    host = host_with(BONDED_AND_BRIDGED)
    arguments = script_arguments(host)
    cluster = cluster_of(topology_with(NO_BOND), {"node1": host})
    node = cluster.topology.nodes[0]
    assert "the bond bond0, whose addresses return to eno1" in await REMOVAL.holdings(node, host, cluster)
    await REMOVAL.remove(node, host, cluster)
    assert len(host.ran) == 1
    assert (arguments["deleted"], arguments["up"]) == ("br-lan bond0", "eno1")
    assert arguments["files"].split() == [lan.HOOK, lan_bond.RECORD]


@pytest.mark.parametrize(("links", "count"), [(PLAIN, 1), (BONDED, 0)])
async def test_the_gate_needs_the_bond(links, count):
    cluster = cluster_of(topology_with(BOND), {"node1": host_with(links)})
    assert len(await Nics(cluster.topology).verify(cluster)) == count


def one_port_cluster(node, nic, rest):
    nodes = ", ".join(f"node{number}: {{address: 192.0.2.1{number}, {node}}}" for number in (1, 2, 3))
    text = f"cluster: home\nnodes: {{{nodes}}}\nsegment: {{nic: {nic}}}\nmesh: {{loopbacks: 10.50.1.0/24}}\n{rest}"
    return loads(text, golden.TOPOLOGIES / "my.yaml")


@pytest.mark.parametrize(("rest", "count"), [("", 3), (LAN_NETWORK, 0)])
async def test_a_running_cluster_on_one_port_gets_the_bond_only_below_a_bridge(rest, count):
    cluster = cluster_of(one_port_cluster(BOND, "bond0", rest), earlier=(one_port_cluster(NO_BOND, "eno1", rest),))
    refusals = [one async for one in EDITS.refusals(cluster)]
    assert [one.message for one in refusals] == [
        "the cluster's traffic uses eno1, and cannot follow its address to bond0"
    ] * count


@pytest.mark.parametrize(("users", "count"), [(["/1.0/instances/web"], 1), ([], 0)])
async def test_the_bond_stays_below_a_macvlan_network_with_instances(users, count):
    rest = "incus: {networks: {home: {type: macvlan}}}"
    network = {"name": "home", "type": "macvlan", "managed": True, "status": "Created", "locations": [], "config": {}}
    host = host_with(BONDED).on("incus query /1.0/networks/home", json.dumps(network | {"used_by": users}))
    cluster = cluster_of(topology_with(NO_BOND, rest), {"node1": host}, earlier=(topology_with(BOND, rest),))
    assert len([one async for one in EDITS.refusals(cluster)]) == count
