"""Topologies in which the mesh, the uplink, instances and the owner's own devices share interfaces."""

from pathlib import Path

import pytest
import yaml

from meshctl.engine.discovery import roles_of
from meshctl.errors import RefusedError
from meshctl.roles.incus_network import wanted
from meshctl.roles.links import origins
from meshctl.roles.links.role import Links
from meshctl.roles.nics import slots
from meshctl.roles.preflight import shared_nics
from meshctl.roles.preflight.parse import Nic
from meshctl.services.network import firewall
from meshctl.topology import TopologyError, load, loads, warnings_of
from meshctl.topology.connectivity import switch_failure
from tests.lab.in_lan import example

PUBLIC = Path(__file__).with_name("public")


def topology(name, incus=(), **sections):
    return loads(yaml.safe_dump(example(name, **dict(incus)) | sections), Path("my.yaml"))


@pytest.mark.parametrize("path", sorted(PUBLIC.iterdir()), ids=lambda path: path.stem)
def test_a_public_description_loads_and_renders(path):
    cluster = load(path)
    for node in cluster.nodes:
        files = [file for role in roles_of(cluster) for file in role.render(node).values()]
        assert any(str(node.loopback).encode() in file.content for file in files)


def test_cables_that_all_have_a_prefix_need_no_mesh_links():
    file = PUBLIC / "two-and-backup-server.yaml"
    assert [str(port.address) for port in load(file).nodes[0].ports] == ["192.168.103.1/30", "192.168.103.5/30"]
    with pytest.raises(TopologyError) as caught:
        loads(file.read_text().replace(", prefix: 192.168.103.8/30", ""), file)
    assert "set `prefix` for every cable, or set mesh.links" in caught.value.findings[0].message


@pytest.mark.parametrize(("name", "bond"), [("netplan-mesh", "bond-sw"), ("one-bond", "bond0")])
def test_netplan_refers_to_the_owners_bond_without_defining_it(name, bond):
    cluster = load(PUBLIC / f"{name}.yaml")
    (file,) = Links(cluster).render(cluster.nodes[0]).values()
    network = yaml.safe_load(file.content)["network"]
    assert [vlan["link"] for vlan in network["vlans"].values()] == [bond]
    assert bond not in {*network["ethernets"], *network.get("bonds", ())}


def test_a_vlan_is_added_to_the_definition_that_the_host_really_has():
    node = topology("rented").nodes[0]
    found = origins.definitions("eth0::10-netplan-wan.network:\n")
    assert origins.devices_with_origins(node, "netplan", found)[0].origin.name == "wan"
    with pytest.raises(RefusedError, match="networkd does not configure eth0"):
        origins.devices_with_origins(node, "networkd", origins.definitions("eth0:::\n"))


def test_a_segment_on_the_management_nic_leaves_that_nic_alone():
    cluster = topology("one-port")
    assert [Path(path).name for path in Links(cluster).render(cluster.nodes[0])] == ["05-meshctl-lo.network"]


@pytest.mark.parametrize(
    ("name", "keys", "parent", "vlan", "bridge"),
    [
        ("one-port", {}, "br-lan", None, "br-lan"),
        ("one-port", {"vlan": 20}, "eth0", 20, None),
        ("one-port", {"nic": "eth5"}, "eth5", None, None),
        ("three-ports", {}, "lan", None, "lan"),
        ("home-lan", {}, "br-uplink", None, None),
        ("thunderbolt", {}, "vmbr0", None, None),
    ],
)
def test_where_a_lan_network_is_attached(name, keys, parent, vlan, bridge):
    node = topology(name, {"networks": {"home": {"type": "lan", **keys}}}).nodes[0]
    assert (node.attachments[0].parent, node.attachments[0].vlan, node.management_bridge) == (parent, vlan, bridge)


def test_the_owners_names_win_over_the_defaults():
    storage = {"local": {"driver": "dir"}}
    incus = topology("triangle", {"storage": storage, "networks": {"overlay": {}, "UPLINK": {}}}).incus
    assert (incus.local_pool, incus.network, incus.uplink) == ("meshctl-local", "meshctl-overlay", "meshctl-UPLINK")
    assert incus.remote_pool == "remote"


def test_a_nat_bridge_keeps_dhcp_out_of_the_routers_range():
    overlay, bridge = wanted.all_networks(topology("rented"))
    assert (overlay.config["network"], overlay.config["bridge.mtu"]) == ("UPLINK", "1342")
    assert bridge.config["ipv4.dhcp.ranges"] == "172.20.20.2-172.20.20.63,172.20.20.128-172.20.20.254"


@pytest.mark.parametrize(
    ("name", "incus", "sections", "advice"),
    [
        ("one-port", {}, {"segment": None}, "`segment: {nic: eth0}`"),
        ("one-port", {}, {"segment": {"nic": "eth0", "vlan": 9}}, "set `prefix:`"),
        ("one-port", {}, {"segment": {"nic": "eth0", "prefix": "10.9.0.0/24"}}, "remove `prefix`"),
        ("one-port", {}, {"nodes": {"a": {"address": "a.example"}}}, "needs the host's IPv4 address"),
        ("one-port", {"network": "home"}, {}, "set `default: true`"),
        ("one-port", {"networks": {"x": {"type": "physical", "nic": "eth0"}}}, {}, "write `type: lan`"),
        ("rented", {"networks": {"UPLINK": {"type": "bridge"}}}, {}, "a `range` for OVN"),
    ],
)
def test_a_refusal_says_what_to_write(name, incus, sections, advice):
    with pytest.raises(TopologyError) as refusal:
        topology(name, incus, **sections)
    assert advice in str(refusal.value)


def test_the_effect_of_the_switch_depends_on_the_cables():
    pair = load(PUBLIC / "two-and-a-pi.yaml")
    assert switch_failure(pair) == "the cluster loses pi3"
    assert "storage stops" in switch_failure(pair, dead=[0])
    assert not switch_failure(topology("one-port", cables=example("triangle")["cables"]))


@pytest.mark.parametrize(
    ("mtu", "length", "advice"), [(1500, 24, ""), (1400, 24, "`mtu: 1400`"), (1500, 32, "`segment.vlan`")]
)
def test_preflight_checks_the_shared_nic(mtu, length, advice):
    cluster = topology("one-port")
    nics = {"eth0": Nic("eth0", "", 0, (), mtu=mtu, subnets=(f"172.31.21.11/{length}",))}
    found = " ".join(one.advice for one in shared_nics.problems(cluster, cluster.nodes[0], nics))
    assert advice in found
    assert bool(found) == bool(advice)


def test_nics_are_found_by_their_paths():
    node = topology("thunderbolt").nodes[0]
    found = slots.device_paths("lo \nthunderbolt0 pci-0000:00:0d.3\n")
    assert slots.wrong_names(node, found) == {"thunderbolt0": "tb2"}
    assert [one.expected for one in slots.missing_nics(node, found)] == ["tb1: pci-0000:00:0d.2"]


@pytest.mark.parametrize("owner", ["ufw", "iptables", "firewalld", "/etc/nftables.conf"])
def test_firewall_advice_never_opens_the_management_nic(owner):
    ruleset = firewall.Ruleset(owner=owner, at_boot=False)
    advice = firewall.fix(topology("one-port").nodes[0], ruleset, [], passing=False)
    assert "br-lan" not in advice
    assert "10.50.21.2" in advice


LAN_PORTS = {"node1": "eno1", "node2": "enp3s0", "node3": "enp0s31f6"}


def with_unequal_lan_ports(**uplink):
    """Return the text of the example `three-ports` for hosts whose LAN ports have different names."""
    document = example("three-ports")
    for name, nic in LAN_PORTS.items():
        document["nodes"][name]["management_nic"] = nic
    document["uplink"] |= uplink
    return yaml.safe_dump(document)


def test_an_uplink_without_a_nic_bridges_the_management_nic_of_each_host():
    text = with_unequal_lan_ports()
    nodes = loads(text, Path("my.yaml")).nodes
    assert {node.name: node.uplink_plug for node in nodes} == LAN_PORTS
    assert {(node.management_bridge, node.uplink_nic) for node in nodes} == {("lan", "lan")}
    assert not warnings_of(text, Path("my.yaml"))


def test_an_uplink_without_a_nic_has_its_vlan_on_the_management_nic_of_each_host():
    nodes = loads(with_unequal_lan_ports(vlan=7), Path("my.yaml")).nodes
    assert [node.uplinked.tagged for node in nodes] == [f"{nic}.7" for nic in LAN_PORTS.values()]
    assert {node.management_bridge for node in nodes} == {None}


def test_an_uplink_that_names_the_lan_port_of_one_host_keeps_its_meaning_and_gets_a_warning():
    text = with_unequal_lan_ports(nic="eno1")
    assert {node.uplink_plug for node in loads(text, Path("my.yaml")).nodes} == {"eno1"}
    (warning,) = warnings_of(text, Path("my.yaml"))
    assert "eno1 is the management NIC of node1, but another port on node2, node3; delete `nic`" in warning.message
