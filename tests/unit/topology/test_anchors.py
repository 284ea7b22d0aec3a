"""YAML anchors, aliases and merge keys in a topology, and in the commands that rewrite its text."""

from pathlib import Path

import pytest
import yaml

from meshctl.contract.existing import Inventory
from meshctl.discover.existing import complete
from meshctl.discover.write import preserved_sections
from meshctl.topology import TopologyError, loads
from meshctl.topology.positions import MAX_BYTES, YamlFault, parse
from meshctl.topology.standalone import standalone
from tests.unit.topology.certificates import PEM

FILE = Path("t.yaml")
TEXT = """\
cluster: home
nodes:
  node1: &host
    address: 192.0.2.11
    disks: &disks [/dev/sdb, /dev/sdc]
  node2:
    <<: *host
    address: 192.0.2.12
  node3: {address: 192.0.2.13, disks: *disks}
segment: {nic: eth1, prefix: 10.60.0.0/24}
mesh: {loopbacks: 10.60.1.0/24}
incus:
  instances:
    web: &small {image: debian, cpu: 1, config: {user.role: web}}
    db: {<<: *small, cpu: 2}
    mail: *small
"""


def findings(text):
    with pytest.raises(TopologyError) as caught:
        loads(text, FILE)
    return [(one.line, one.path, one.message) for one in caught.value.findings]


def test_a_file_means_the_same_as_its_expanded_form():
    topology = loads(TEXT, FILE)
    assert parse(TEXT).data == yaml.safe_load(TEXT)
    assert [[disk.path for disk in node.disks] for node in topology.nodes] == [["/dev/sdb", "/dev/sdc"]] * 3
    assert {name: one.cpu for name, one in topology.incus.instances.items()} == {"web": 1, "db": 2, "mail": 1}


@pytest.mark.parametrize(
    "text",
    [
        "a: &a {x: 1, y: 1}\nb: {x: 2, <<: *a}",
        "a: &a {x: 1}\nb: &b {x: 2, z: 2}\nc: {<<: [*a, *b]}",
        "a: &a {x: 1}\nb: &b {<<: *a, z: 2}\nc: {<<: *b, z: 3}",
        "a: {<<: {x: 1}}",
        "a: &name word\n*name : [*name]",
        "a: {'<<': 1}",
    ],
)
def test_merge_keys_work_as_in_pyyaml(text):
    assert parse(text).data == yaml.safe_load(text)


def test_each_alias_is_a_copy():
    """The rehearsal and the lab edit the parsed document."""
    nodes = parse(TEXT).data["nodes"]
    nodes["node1"]["disks"].clear()
    assert nodes["node2"]["disks"] == nodes["node3"]["disks"] == ["/dev/sdb", "/dev/sdc"]


def test_a_wrong_value_is_reported_once_where_it_is_written():
    ((line, path, message),) = findings(TEXT.replace("cpu: 1, config", "cpu: 1, memory: much, config"))
    assert (line, path, "alias" in message) == (14, "incus.instances.web.memory", False)


def test_a_fault_of_the_repetition_names_both_lines():
    ((line, path, message),) = findings(TEXT.replace("    address: 192.0.2.12\n", ""))
    assert (line, path) == (4, "nodes.node2.address")
    assert message.endswith("is already used by node1 (repeated by the alias in line 7)")


def test_a_fault_of_an_overriding_key_names_its_own_line():
    ((line, path, message),) = findings(TEXT.replace("cpu: 2", "cpu: 0"))
    assert (line, path, "alias" in message) == (15, "incus.instances.db.cpu", False)


@pytest.mark.parametrize(
    ("old", "new", "line", "message"),
    [
        ("*disks", "*disk", 9, "must come earlier"),
        ("*disks", "*.example.net", 9, "needs quotes"),
        ("&small", "&host", 14, "a name of its own"),
        ("<<: *host", "<<: *disks", 7, "merges only mappings"),
        ("<<: *host", "<<: *host\n    <<: *host", 8, "write `<<: [*first, *second]`"),
        ("{user.role: web}", "*small", 14, "inside the value that it repeats"),
        ("cluster: home", "x-base: &base {cpu: 1}\ncluster: home", 1, "put the anchor on the first entry"),
    ],
)
def test_mistakes_with_anchors(old, new, line, message):
    (found,) = findings(TEXT.replace(old, new))
    assert found[0] == line
    assert message in found[2]


def test_the_limit_on_size_counts_what_aliases_repeat():
    text = f"a: &a {'x' * (MAX_BYTES // 100)}\nb: &b [{'*a, ' * 10}]\n"
    assert len(parse(text + f"c: [{'*b, ' * 8}]").data["c"]) == 8
    with pytest.raises(YamlFault, match="larger than") as caught:
        parse(text + f"c: [{'*b, ' * 9}]")
    assert caught.value.place == (3, 37)


@pytest.mark.parametrize("link", ["[*a%d]", "{<<: *a%d}"])
def test_the_limit_on_depth_counts_what_aliases_repeat(link):
    chain = "".join(f"a{number + 1}: &a{number + 1} {link % number}\n" for number in range(100))
    with pytest.raises(YamlFault, match="nested more than"):
        parse("a0: &a0 {x: 1}\n" + chain)


def test_import_adds_keys_after_an_alias_but_never_to_a_shared_section():
    instances = ("incus", "instances")
    shared = [(*instances, "web", "memory"), (*instances, "mail", "memory"), (*instances, "db", "config", "user.size")]
    keys = dict.fromkeys([*shared, (*instances, "db", "memory")], "1GiB") | {(*instances, "new"): {"cpu": 4}}
    completed = complete(TEXT, FILE, Inventory(keys))
    expected = yaml.safe_load(TEXT)
    expected["incus"]["instances"]["db"]["memory"] = "1GiB"
    expected["incus"]["instances"]["new"] = {"cpu": 4}
    assert yaml.safe_load(completed.text) == expected
    assert ["shared through a YAML anchor" in str(one) for one in completed.omitted] == [True] * 3


def test_discover_keeps_no_alias_whose_anchor_it_drops():
    assert "*small" in preserved_sections(TEXT)
    text = TEXT.replace("node3:", "&third node3:") + "ups: {host: *third}\n"
    assert parse(preserved_sections(text)).data["ups"] == {"host": "node3"}


def test_a_certificate_file_is_embedded_behind_an_anchor_and_an_alias(tmp_path):
    (tmp_path / "eve.crt").write_text(PEM)
    (source := tmp_path / "t.yaml").write_text(
        "name: &name eve.crt\n"
        "certificates: {a: {certificate: &own eve.crt}, b: {certificate: *name}, c: {certificate: *own}}"
    )
    embedded = parse(standalone(source)).data["certificates"]
    assert [one["certificate"].strip() for one in embedded.values()] == [PEM.strip()] * 3
