import re
from dataclasses import fields, replace
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from meshctl.topology import Topology, TopologyError, load, loads, read
from meshctl.topology.document import Document
from meshctl.topology.resolve import resolve
from meshctl.topology.settings import Settings
from meshctl.topology.sizes import bytes_of
from tests.unit.topology.lint_cases import SWITCHED, TOPOLOGIES, TRIANGLE, mesh


def faults(text: str) -> str:
    with pytest.raises(TopologyError) as caught:
        loads(text, Path("t.yaml"))
    return str(caught.value)


def prefixes(topology: Topology) -> dict[str, str]:
    return {str(cable): str(cable.prefix) for cable in topology.cables}


@pytest.mark.parametrize(
    ("name", "nodes", "cables"),
    [("triangle", 3, 3), ("five", 5, 10), ("ring", 4, 4), ("dual", 3, 6), ("bonded", 3, 3), ("vlans", 3, 3)],
)
def test_examples_load(name: str, nodes: int, cables: int) -> None:
    topology = load(TOPOLOGIES / f"{name}.yaml")
    assert (len(topology.nodes), len(topology.cables)) == (nodes, cables)
    assert sum(len(node.ports) for node in topology.nodes) == 2 * cables
    assert len({port.ip for node in topology.nodes for port in node.ports}) == 2 * cables


@pytest.mark.parametrize(("name", "most_lines"), [("triangle", 35), ("colo", 150)])
def test_an_example_can_be_read_at_once(name: str, most_lines: int) -> None:
    assert len((TOPOLOGIES / f"{name}.yaml").read_text().splitlines()) <= most_lines


def test_memory_is_a_number_or_a_size() -> None:
    ceph = TRIANGLE + "ceph: {osd_memory_target: %s}\n"
    for written in ("2GiB", "2147483648"):
        assert loads(ceph % written, Path("t.yaml")).ceph.osd_memory_target == 2 << 30
    assert "a size like 2GiB expected; found '2GB'" in faults(ceph % "2GB")
    assert "greater than or equal" in faults(ceph % "500MiB")


def test_a_size_without_its_unit_is_no_number_of_bytes() -> None:
    incus = TRIANGLE + "incus: {projects: {shop: {limits: {memory: %s}}}}\n"
    for written in ("64GiB", "68719476736"):
        assert bytes_of(loads(incus % written, Path("t.yaml")).incus.projects["shop"].limits.memory) == 64 << 30
    assert "a size like 500GiB" in faults(incus % "64")


def test_both_ends_of_a_cable_know_each_other() -> None:
    topology = loads(TRIANGLE, Path("t.yaml"))
    for node in topology.nodes:
        for port in node.ports:
            back = next(p for p in topology.node(port.peer).ports if p.nic == port.peer_nic)
            assert (back.peer, back.peer_nic, back.peer_address) == (node.name, port.nic, port.address)
            assert back.address
            assert port.address
            assert back.address.network == port.address.network


@given(st.permutations([(i, j) for j in range(2, 6) for i in range(1, j)]), st.integers(1, 10))
@settings(max_examples=50, deadline=None)
def test_adding_a_cable_never_renumbers_another(pairs: list[tuple[int, int]], count: int) -> None:
    few, more = (_mesh(pairs[:n]) for n in (count, len(pairs)))
    assert prefixes(few).items() <= prefixes(more).items()


def _mesh(pairs: list[tuple[int, int]]) -> Topology:
    document = yaml.safe_load(mesh(5, *pairs))
    return resolve(Document.model_validate(document), Path("t.yaml"))  # half a mesh is enough here


def test_a_stated_prefix_wins() -> None:
    text = TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2", "- {cable: 'node1:eth1 <-> node2:eth2', prefix: 10.9.9.8/30, cost: 7, mtu: 9000}"
    )
    cable = loads(text, Path("t.yaml")).cables[0]
    assert (str(cable.prefix), cable.cost, cable.mtu) == ("10.9.9.8/30", 7, 9000)


def test_strands_of_a_bond_from_both_ends() -> None:
    text = TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2",
        "- {cable: 'node2:bond1 <-> node1:bond0', bond: {strands: [eth2 <-> eth1, eth8<->eth7]}}",
    ).replace("172.31.0.11,", "172.31.0.11, macs: {eth7: '02:00:00:00:00:07'},")
    topology = loads(text, Path("t.yaml"))
    cable = topology.cables[0]
    assert (str(cable), [tuple(map(str, pair)) for pair in cable.strands]) == (
        "node1:bond0 <-> node2:bond1",
        [("node1:eth1", "node2:eth2"), ("node1:eth7", "node2:eth8")],
    )
    one, two = (next(p for p in topology.node(n).ports if p.cable == 0) for n in ("node1", "node2"))
    assert [(plug.nic, plug.mac, str(plug.peer)) for plug in one.plugs] == [
        ("eth1", None, "node2:eth2"),
        ("eth7", "02:00:00:00:00:07", "node2:eth8"),
    ]
    assert [str(plug.peer) for plug in two.plugs] == ["node1:eth1", "node1:eth7"]
    assert [plug.nic for plug in topology.node("node1").plugs] == ["eth1", "eth7", "eth2"]


def test_vlans_on_the_nics_of_a_cable() -> None:
    text = TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2", "- {cable: 'node2:eth2 <-> node1:eth1', vlan: 100, switch: true}"
    ).replace("172.31.0.11,", "172.31.0.11, macs: {eth1: '02:00:00:00:00:07'},")
    topology = loads(text, Path("t.yaml"))
    cable, port = topology.cables[0], topology.node("node1").ports[0]
    assert (str(cable), [str(end) for end in cable.strands[0]]) == (
        "node1:eth1.100 <-> node2:eth2.100",
        ["node1:eth1", "node2:eth2"],
    )
    assert (port.nic, port.under, port.peer_nic, port.mac) == ("eth1.100", "eth1", "eth2.100", None)
    [plug] = port.plugs
    assert (plug.nic, plug.mac, str(plug.peer)) == ("eth1", "02:00:00:00:00:07", "node2:eth2")


def test_vlan_on_a_bond() -> None:
    text = TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2",
        "- {cable: 'node1:bond0 <-> node2:bond0', vlan: 100, bond: {strands: [eth1 <-> eth2, eth7 <-> eth7]}}",
    )
    port = loads(text, Path("t.yaml")).node("node1").ports[0]
    assert (port.nic, port.under, [plug.nic for plug in port.plugs]) == ("bond0.100", "bond0", ["eth1", "eth7"])


def test_uplink_that_is_more_than_a_nic() -> None:
    node = loads(TRIANGLE.replace("nic: eth3", "nic: eth3\n  vlan: 200\n  bridge: br-up"), Path("t.yaml")).nodes[0]
    assert (node.uplink_nic, node.uplink_plug) == ("br-up", "eth3")
    node = loads(TRIANGLE.replace("nic: eth3", "nic: eth3\n  vlan: 200"), Path("t.yaml")).nodes[0]
    assert (node.uplink_nic, node.uplink_plug) == ("eth3.200", "eth3")
    assert loads(TRIANGLE, Path("t.yaml")).nodes[0].uplinked is None


def test_a_range_is_two_addresses_from_the_first_parse_on() -> None:
    addresses = loads(TRIANGLE, Path("t.yaml")).uplink.range
    assert (str(addresses.first), str(addresses)) == ("203.0.113.100", "203.0.113.100-203.0.113.199")
    assert addresses.last in addresses
    assert addresses.last + 1 not in addresses


def test_an_uplink_by_ipv6_alone() -> None:
    text = re.sub("gateway: .*\n  range: .*", "gateway6: fd01::1/64\n  range6: fd01::5-fd01::9", TRIANGLE)
    topology = loads(text, Path("t.yaml"))
    assert [str(one) for one in topology.uplink.gateways] == ["fd01::1/64"]
    assert IPv6Address("fd01::7") in topology.uplink.range6
    assert IPv4Address("1.2.3.4") not in topology.uplink.range6
    [address] = topology.overlay
    assert address.version == 6
    said = faults(f"{text}\nincus: {{network_address6: fd01::1/64}}\n")
    assert "uplink.gateway6: the uplink's network fd01::/64 overlaps the overlay network fd01::/64" in said


def test_every_section_of_settings_is_in_the_file_and_in_the_topology() -> None:
    topology = loads(f"{TRIANGLE}\ncertify: {{rate: 7}}\nsmoke: {{image: 'a:b'}}\n", Path("t.yaml"))
    assert (topology.certify.rate, topology.smoke.image, topology.ospf.hello) == (7, "a:b", 1)
    assert {section.name for section in fields(Settings)} <= Document.model_fields.keys()


def test_vlan_whose_name_is_too_long() -> None:
    text = TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2", "- {cable: 'node1:enp101s0f0np0 <-> node2:eth2', vlan: 4094}"
    )
    assert "the VLAN enp101s0f0np0.4094 has a longer name" in faults(text)
    assert "the VLAN enp101s0f0np0.200 has" in faults(TRIANGLE.replace("nic: eth3", "nic: enp101s0f0np0\n  vlan: 200"))


@pytest.mark.parametrize("vlan", ["0", "4095", "'x'"])
def test_vlan_ids(vlan: str) -> None:
    text = TRIANGLE.replace("- node1:eth1 <-> node2:eth2", f"- {{cable: 'node1:eth1 <-> node2:eth2', vlan: {vlan}}}")
    assert "vlan" in faults(text)


def test_all_hosts_on_one_switch() -> None:
    topology = loads(SWITCHED, Path("t.yaml"))
    assert [str(cable) for cable in topology.cables] == [
        "node1:eth1 <-> node2:eth1", "node1:eth1 <-> node3:eth1", "node2:eth1 <-> node3:eth1",
    ]  # fmt: skip
    assert all(cable.shared and cable.switch for cable in topology.cables)
    ports = topology.node("node2").ports
    assert {str(port.address) for port in ports} == {"192.168.17.2/24"}
    assert [(port.peer, str(port.peer_address)) for port in ports] == [
        ("node1", "192.168.17.1/24"),
        ("node3", "192.168.17.3/24"),
    ]
    assert [plug.nic for plug in topology.node("node2").plugs] == ["eth1"]


def test_switch_beside_cables() -> None:
    text = TRIANGLE.replace("mesh:", "segment: {nic: eth8, prefix: 192.168.77.0/24, cost: 50}\nmesh:").replace(
        "172.31.0.12,", "172.31.0.12, segment_nic: eth9,"
    )
    topology = loads(text, Path("t.yaml"))
    assert len(topology.cables) == 6
    assert [(port.nic, port.cost) for port in topology.node("node2").ports[2:]] == [("eth9", 50), ("eth9", 50)]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("links: 192.168.17.0/24", "links: 192.168.17.0/30", "192.168.17.0/30 has no address for node id 3"),
        ("segment:", "cables: ['node1:eth7 <-> node2:eth7']\nsegment:", "set `prefix:`"),
    ],
)
def test_what_a_switch_needs(old: str, new: str, expected: str) -> None:
    assert expected in faults(SWITCHED.replace(old, new))


def test_the_order_of_a_cables_ends_does_not_matter() -> None:
    text = TRIANGLE.replace("node1:eth1 <-> node2:eth2", "node2:eth2 <-> node1:eth1")
    assert prefixes(loads(text, Path("t.yaml"))) == prefixes(loads(TRIANGLE, Path("t.yaml")))


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (
            "cluster: triangle",
            "clutser: triangle",
            r"t.yaml:9:1: clutser: unknown key 'clutser'; did you mean 'cluster'\?",
        ),
        ("cluster: triangle", "cluster: a\nceph: {pools: {a: {clas: ssd}}}", r"did you mean 'class'"),
        ("cluster: triangle", "", r"t.yaml:11:1: the key 'cluster' is missing"),
        ("disks: [/dev/sdb]", "dsks: [/dev/sdb]", r"t.yaml:12:33: nodes.node1.dsks: .*did you mean 'disks'"),
        ("172.31.0.12", "172.31.0.999", r"t.yaml:13:11: nodes.node2.address: .*'172.31.0.999'"),
        ("172.31.0.12", "172.31.0.11", r"nodes.node2.address: address 172.31.0.11 is already used by node1"),
        ("node2:eth2", "node9:eth2", r"t.yaml:17:5: cables\[0\]: there is no node 'node9'; known: node1, node2, node3"),
        (
            "node1:eth1 <-> node2:eth2",
            "node1:eth1 - node2:eth2",
            r"cables\[0\]: a cable is written `node1:eth1 <-> node2:eth2`",
        ),
        ("node1:eth1 <-> node2:eth2", "node1:eth1 <-> node1:eth4", r"both ends of the cable are on node1"),
        (
            "node1:eth2",
            "node1:eth1",
            r"cables\[0\]: node1:eth1 is used by 2 cables; a port can have only one cable \[port-twice\]",
        ),
        ("node1:eth2", "node1:eth0", r"node1:eth0 is the management NIC of node1"),
        ("node1:eth2", "node1:eth3", r"node1:eth3 is the uplink NIC of node1"),
        ("links: 192.168.11.0/24", "links: 192.168.11.0/28", r"no /30 left for nodes 1 and 3"),
        ("loopbacks: 10.50.1.0/24", "loopbacks: 10.50.1.0/31", r"no address for node id 2"),
        ("10.50.1.0/24", "fd00:50::/64", r"IPv4 prefix is expected; for a dual-stack .* set mesh\.loopbacks6"),
        ("203.0.113.100-203.0.113.199", "203.0.113.199-203.0.113.100", r"uplink.range: the range must lie within"),
        ("203.0.113.100-203.0.113.199", "203.0.113.1-203.0.113.9", r"exclude the gateway"),
        ("203.0.113.100-203.0.113.199", "1.2.3-4", r"expected an address range in the form `first-last`"),
        (
            "  gateway: 203.0.113.1/24\n",
            "",
            r"uplink: the key 'gateway' is missing here; for an IPv6-only uplink, set 'gateway6'",
        ),
        ("gateway: 203.0.113.1/24", "gateway: fd01::1/64", r"uplink.gateway: IPv4 .* for IPv6, append 6 to the name"),
        ("  range: 203.0.113.100-203.0.113.199", "", r"uplink: the key 'range' is missing here"),
        ("nic: eth3", "nic: eth3\n  range6: fd01::5-fd01::9", r"uplink: the key 'gateway6' is missing here"),
        (
            "nic: eth3",
            "nic: eth3\n  gateway6: fd01::1/64\n  range6: fd02::5-fd02::9",
            (
                r"uplink.range6: the range must lie within fd01::/64, be in ascending order, "
                r"and exclude the gateway fd01::1"
            ),
        ),
        ("nodes:", "nodes: {", r"t.yaml:\d+:\d+: .*A bracket before this position is not closed"),
        ("  node2:", " node2:", r"t.yaml:13:2: .*Indent this line exactly like the others"),
        ("cluster: triangle", "cluster triangle", r"t.yaml:\d+:\d+: .*Is this line indented like its neighbours"),
        ("cluster: triangle", "cluster: @triangle", r"t.yaml:9:10: .*Put the value in quotes"),
        (
            "cluster: triangle",
            'cluster: "triangle',
            r"t.yaml:\d+:\d+: .*A quotation mark before this position is not closed",
        ),
        ("mesh:", "cluster: again\nmesh:", r"duplicate key 'cluster'"),
        ("  node1:", "  node-:", r"t.yaml:12:3: nodes.node-: .*inner hyphens.* expected; found 'node-'"),
        ("mesh:", "ceph: 3\nmesh:", r"t.yaml:21:1: ceph: `key: value` expected; found '3'"),
    ],
)
def test_a_fault_is_named_with_its_place(old: str, new: str, expected: str) -> None:
    assert old in TRIANGLE
    assert re.search(expected, faults(TRIANGLE.replace(old, new, 1)))


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("/dev/sdb", "sdb", r"\S+ nodes.node1.disks\[0\]: a disk like /dev/sdb \S+ \S+ expected; found 'sdb'"),
        ("/dev/sdb", "{path: /dev/sdb, mode: zfs}", r"\S+ nodes.node1.disks\[0\].mode: .*'lvm' or 'raw'; found 'zfs'"),
        ("/dev/sdb", "{pth: /dev/sdb, path: /dev/sdb}", r"\S+ nodes.node1.disks\[0\].pth: .*did you mean 'path'\?"),
        ("node1:eth1 <-> node2:eth2", "{bond: eth1}", r"\S+ cables\[0\]: the key 'cable' is missing here\n.*bond: .*"),
    ],
)
def test_of_what_has_two_forms_only_the_chosen_one_is_explained(old: str, new: str, expected: str) -> None:
    assert old in TRIANGLE
    assert re.fullmatch(expected, faults(TRIANGLE.replace(old, new, 1)))


@pytest.mark.parametrize(
    ("written", "meant"),
    [("pve2", "pve2"), ("PVE2.example.net", "pve2.example.net"), ("3950x.lan", "3950x.lan"), ("fd00::1", "fd00::1")],
)
def test_a_host_may_be_found_by_its_name(written: str, meant: str) -> None:
    node = loads(TRIANGLE.replace("172.31.0.12", written), Path("t.yaml")).node("node2")
    assert (node.management, str(node.management_address or "")) == (meant, meant if ":" in meant else "")


@pytest.mark.parametrize("typed", ["192.0.2.300", "192.0.2.l1", "l92.0.2.1", "a b", "-a", "a..b", "pve2.", "12", "a_b"])
def test_what_is_neither_address_nor_name(typed: str) -> None:
    assert "an address like 192.0.2.1 or a DNS name expected" in faults(TRIANGLE.replace("172.31.0.12", f"'{typed}'"))


def test_capitals_are_kept_and_tell_no_names_apart() -> None:
    assert loads(TRIANGLE.replace("node2", "Node2"), Path("t.yaml")).cables[0].b.node == "Node2"
    text = TRIANGLE.replace("node2", "NODE1")
    assert "name node1 is already used by node1" in faults(text)


def test_all_faults_are_named_at_once() -> None:
    text = TRIANGLE.replace("172.31.0.12", "non sense").replace("cluster:", "clutter:")
    assert len(faults(text).splitlines()) == 3


@pytest.mark.parametrize(
    "text", ["", "[]", "- a", "just words", "a: &x [*x]", "? [a]\n: b", "!!python/object:os.system {}"]
)
def test_what_is_no_topology_is_refused(text: str) -> None:
    assert faults(text).startswith("t.yaml:")


def test_yaml_words_that_look_like_booleans_stay_words() -> None:
    text = re.sub(r"\bnode3\b", "no", TRIANGLE)
    assert "no" in {node.name for node in loads(text, Path("t.yaml")).nodes}


@pytest.mark.parametrize("value", ["a b", "$(reboot)", "eth1;id", "../x", "-x", "x" * 16])
def test_names_that_could_inject_are_refused(value: str) -> None:
    assert "t.yaml:" in faults(TRIANGLE.replace("nic: eth3", f"nic: {value!r}"))


def test_a_missing_file_is_one_sentence(tmp_path: Path) -> None:
    with pytest.raises(TopologyError, match=r"can't be read: No such file"):
        load(tmp_path / "none.yaml")


def test_a_binary_file_is_one_sentence(tmp_path: Path) -> None:
    (tmp_path / "b").write_bytes(b"\xff\xfe\x00")
    with pytest.raises(TopologyError, match=r":1:1: starts as UTF-16 text but contains invalid bytes"):
        load(tmp_path / "b")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_a_topology_as_windows_saves_it(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "t.yaml"
    file.write_bytes(TRIANGLE.replace("\n", "\r\n").encode(encoding))
    assert replace(load(file), source=Path()) == replace(loads(TRIANGLE, file), source=Path())
    assert read(file) == TRIANGLE


@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"])
def test_an_old_code_page_is_refused_where_it_shows_first(tmp_path: Path, ends: str) -> None:
    file = tmp_path / "t.yaml"
    file.write_bytes(TRIANGLE.replace("nodes:", "# für Zoë\nnodes:").replace("\n", ends).encode("cp1252"))
    with pytest.raises(
        TopologyError, match=r"t.yaml:11:4: is not UTF-8 text: the byte 0xFC here is from a legacy code"
    ):
        load(file)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("cluster: ", "cluster:\xa0", ["9:9: found a no-break space (U+00A0); type a plain space instead"]),
        ("  node1: ", "\xa0 node1: ", ["12:1: found a no-break space (U+00A0); type a plain space instead"]),
        (
            "cluster: t",
            "cluster: \uff54",
            ["9:10: found a fullwidth latin small letter t (U+FF54); type a plain t"],
        ),
        ("nodes:", "nodes\uff1a", ["11:6: found a fullwidth colon (U+FF1A); type a plain : instead"]),
        ("[/dev/sdb]}\n  node2", "[“/dev/sdb”]}\n  node2", ["12:41: found a left double quotation mark (U+201C)"]),
        ("- node1:eth1", "\u2013 node1:eth1", ["17:3: found an en dash (U+2013); type a plain - instead"]),
        ("  node2:", "  n\u200bode2:", ["13:4: found a zero width space (U+200B); it is invisible; delete it"]),
        ("  node2:", "  n\u043ede2:", ["13:4: found a cyrillic small letter o (U+043E); type a plain o instead"]),
        ("cluster: ", "cluster:\xa0nope\nclusters: ", ["9:9: found a no-break space", "10:1: clusters: unknown key"]),
        ("  node1:", "\tnode1:", ["12:1: found a tab. Indent with spaces: YAML allows no tabs."]),
        ("cluster: ", "```yaml\ncluster: ", ["9:1: found a backtick. If it is part of a Markdown fence (```), delete"]),
    ],
)
def test_what_only_looks_right_is_named(old: str, new: str, expected: list[str]) -> None:
    assert old in TRIANGLE
    found = faults(f"# \u201cquoted\u201d \u2013 \xa0\n{TRIANGLE}".replace(old, new, 1)).splitlines()
    assert len(found) == len(expected)
    for line, said in zip(found, expected, strict=True):
        number, rest = said.split(":", 1)
        assert line.startswith(f"t.yaml:{int(number) + 1}:{rest}")


def test_a_name_in_another_script_is_no_typing_mistake() -> None:
    path = TRIANGLE.replace("cluster: triangle", "cluster: triangle\nssh: {identity: '/home/zoë/Zoë\u2019s key'}")
    assert loads(path, Path("t.yaml")).ssh.identity == "/home/zoë/Zoë\u2019s key"
    assert faults(path.replace("172.31.0.12", "172.31.0.11")).count("\n") == 0
    said = faults(TRIANGLE.replace("cluster: triangle", "cluster: \u0441\u0435\u0442\u044c"))
    assert said.endswith("expected; found '\u0441\u0435\u0442\u044c'")


@pytest.mark.parametrize(
    ("prefix", "node", "message"),
    [
        ("", "loopback6: 'fd00::1', ", "set mesh.loopbacks6 to the prefix that contains this address"),
        ("loopbacks6: fd00::/127", "", "has no address for node id 2; use a larger prefix"),
        ("loopbacks6: fd00::/64", "loopback6: 'fd01::1', ", "fd01::1 is not in mesh.loopbacks6 fd00::/64"),
        ("loopbacks6: fd00::/64", "loopback6: 'fd00::2', ", "loopback6 fd00::2 is already used by node1"),
        ("loopbacks6: 10.0.0.0/8", "", "mesh.loopbacks6"),
    ],
)
def test_faults_of_ipv6_loopbacks(prefix: str, node: str, message: str) -> None:
    text = TRIANGLE.replace("mesh:\n", f"mesh:\n  {prefix}\n" if prefix else "mesh:\n")
    assert message in faults(text.replace("node1: {", "node1: {" + node))
