"""The checks before and after the creation of the bond on the management NIC, and the code that must expect it."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.installer.network import management
from meshctl.lab.adapting import adapt_topology
from meshctl.roles.links import origins, renderers
from meshctl.roles.links.wanted import Kind
from meshctl.roles.nics_bond.role import NicsBondRole
from meshctl.roles.preflight import nics, parse
from meshctl.services.network import lan_bond
from meshctl.services.network.bonds import NO_PARTNER
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.roles.nics_bond.bonded_hosts import (
    ADDRESS,
    BACKUP_BOND,
    BOND,
    BONDED,
    BONDED_AND_BRIDGED,
    BONDED_VLAN,
    BRIDGED,
    LAN_NETWORK,
    PLAIN,
    PLAIN_VLAN,
    VLAN_BOND,
    created_bond,
    link,
    topology_with,
)

FACTS = Path(__file__).parents[1] / "preflight/data/empty.txt"
SWITCH = "02:00:00:00:99:00"
TAGGED = "uplink: {vlan: 20, gateway: 203.0.113.1/24, range: 203.0.113.10-203.0.113.20}"
TAGGED_NETWORK = "incus: {networks: {cameras: {type: lan, vlan: 30, gateway: 10.20.30.1/24}}}"


async def gate_problems(node, mode, partner, ports, second):
    state = {"mode": f"{mode} 0", "ad_partner_mac": partner, "ad_num_ports": ports}
    lines = [f"bond0/bonding/{name}:{value}" for name, value in state.items()]
    lines += ["eno1/bonding_slave/mii_status:up", f"eno2/bonding_slave/mii_status:{second}"]
    cluster = cluster_of(topology_with(node), {"node1": FakeHost().on("sh -c * bonds *", "\n".join(lines))})
    return await NicsBondRole(cluster.topology).verify(cluster)


@pytest.mark.parametrize(
    ("node", "state", "expected"),
    [
        (BOND, ("802.3ad", SWITCH, 2, "up"), []),
        (BACKUP_BOND, ("active-backup", "", "", "up"), []),
        (BOND, ("802.3ad", NO_PARTNER, 1, "up"), ["the switch does not answer LACP on the bond node1:bond0"]),
        (VLAN_BOND, ("802.3ad", SWITCH, 1, "down"), ["the member eno2 of the bond node1:bond0 is down"]),
        (BOND, ("802.3ad", SWITCH, 1, "up"), ["LACP uses 1 of the 2 working members of the bond node1:bond0"]),
        (BACKUP_BOND, ("802.3ad", NO_PARTNER, 1, "up"), ["node1:bond0 has the wrong mode"]),
    ],
)
async def test_the_gate_names_the_switch_and_the_member(node, state, expected):
    assert [problem.what for problem in await gate_problems(node, *state)] == expected


async def test_the_advice_for_a_silent_switch_is_a_valid_setting():
    (problem,) = await gate_problems(BOND, "802.3ad", NO_PARTNER, 1, "up")
    advised = topology_with(f"management_nic: bond0, {problem.advice.split('`')[1]}")
    assert advised.nodes == topology_with(BACKUP_BOND).nodes


def preflight_problems(links, node, rest="", created=None):
    topology = topology_with(node, rest)
    facts = replace(parse.host_facts(FACTS.read_text()), nics=parse.nics(json.dumps(links)), bond=created)
    return [problem.what for problem in nics.check(topology, topology.nodes[0], facts)]


@pytest.mark.parametrize(
    ("links", "node", "rest", "created"),
    [
        (PLAIN, BOND, LAN_NETWORK, None),
        (PLAIN_VLAN, VLAN_BOND, f"{TAGGED}\n{TAGGED_NETWORK}", None),
        (BRIDGED, BOND, LAN_NETWORK, None),
        (BONDED, BOND, LAN_NETWORK, created_bond()),
        (BONDED, "management_nic: eno1", "", created_bond()),
        (BONDED_VLAN, "management_nic: eno1.10", TAGGED, created_bond("bond0.10")),
        (BONDED_AND_BRIDGED, "management_nic: br-lan", "", created_bond()),
    ],
)
def test_preflight_expects_what_the_nics_role_will_do(links, node, rest, created):
    assert preflight_problems(links, node, rest, created) == []


@pytest.mark.parametrize(
    ("links", "node", "what"),
    [
        (PLAIN[:1], BOND, "there is no NIC eno2 for the bond bond0"),
        ([link("eno1"), link("eno2", address=ADDRESS)], BOND, "is not on the first NIC of the bond bond0"),
        (BONDED_AND_BRIDGED, BOND, "a bridge that the topology does not ask for"),
        (BONDED, "management_nic: eno1", "the management NIC has a different name"),
    ],
)
def test_preflight_names_nics_that_do_not_fit(links, node, what):
    (problem,) = preflight_problems(links, node)
    assert what in problem


def test_preflight_reads_the_record_that_the_nics_role_writes():
    script = Path(parse.__file__).with_name("facts.sh").read_text()
    assert f"section bond; cat {lan_bond.RECORD}\n" in script
    assert lan_bond.record(lan_bond.record_file(created_bond()).content.decode()) == created_bond()


def test_a_preview_accepts_a_vlan_on_the_bond_that_does_not_exist_yet():
    node = topology_with(BOND, TAGGED).nodes[0]
    found = {"eno1": origins.Definition(Kind.NIC, "10-netplan-eno1.network", in_netplan=False)}
    renderer = renderers.choose(node, frozenset({"netplan", "networkd"}), ())
    assert origins.devices_with_origins(node, renderer.name, found)[0].carries == ("bond0.20",)
    with pytest.raises(RefusedError, match="netplan does not know"):
        origins.devices_with_origins(node, "netplan", found)


def test_the_installer_uses_the_first_nic():
    topology = topology_with(f'{VLAN_BOND}, macs: {{eno1: "02:00:00:00:00:01"}}', "install: {dhcp: true}")
    network = management(topology, topology.nodes[0])
    assert (network.interface, network.nic, network.vlan) == ("eno1.10", "eno1", 10)
    assert (topology.nodes[0].install.mac, topology.nodes[0].pins) == ("02:00:00:00:00:01", ())


def test_the_lab_has_a_single_nic_instead_of_the_bond():
    text = f"cluster: home\nnodes: {{node1: {{address: {ADDRESS}, {BOND}}}}}\nmesh: {{loopbacks: 10.50.1.0/24}}"
    adapted, changes = adapt_topology(text, ())
    assert loads(adapted, Path("my.yaml")).nodes[0].bond is None
    assert changes == ["node1:bond0 is a single NIC instead of a bond"]
