"""`import`: what an operator reads of it, and what a program does."""

from meshctl.cli.commands.importing import as_json, lines
from meshctl.contract.existing import Inventory, Omission
from meshctl.contract.role import Problem
from meshctl.discover.existing import complete
from meshctl.engine.events import Change
from meshctl.engine.preview import Preview
from meshctl.topology import read
from tests.roles import golden
from tests.unit.cli.schemas import check_fields

FILE = golden.TOPOLOGIES / "triangle.yaml"
FOUND = Inventory(
    {("incus", "networks", "web"): {"address": "10.20.1.1/24"}, ("incus", "networks", "db"): {"uplink": "LAN"}},
    (Omission("the description of the network web", "no key"), Omission("the description of the network db", "no key")),
)
LOCKS = Change("incus_storage@node1", "node1", "command", "incus storage set", "new images\nwould have no lock")


def said(found, changes=(), problems=(), text=""):
    completed = complete(read(FILE) + text, FILE, found)
    preview = Preview(tuple(changes), (), tuple(problems))
    check_fields("import", as_json(completed, preview, ["+x"], None))
    return list(lines(completed, preview, ["+x"], lambda text, _colour: text))


def test_what_is_missing_and_what_would_change_is_listed_with_the_reason():
    file = Change("frr@node1", "node1", "file", "/etc/frr/frr.conf", "content differs")
    problem = Problem("node1", "FRR has a configuration of yours", "", "", "")
    smoke = [Change("smoke@node1", "node1", "command", "incus", reason) for reason in ("create", "launch")]
    assert said(FOUND, [LOCKS, LOCKS, file, *smoke], [("frr@node1", problem)]) == [
        "+x",
        "Not imported:",
        "  the description of the network web, the description of the network db: no key",
        "  incus.networks.db: there is no uplink LAN; known: UPLINK, none",
        "A bootstrap of the new topology would change:",
        "  incus_storage@node1: new images would have no lock",
        "  frr@node1: /etc/frr/frr.conf: content differs",
        "  smoke@node1: run the smoke test",
        "Blocked: frr@node1 on node1: FRR has a configuration of yours",
    ]


def test_a_key_without_a_value_stays():
    found = Inventory({("ceph", "scrub"): "22:00-06:00", ("ceph", "gateway"): {}, ("ceph", "gateway", "data"): {}})
    why = "the topology has this key without a value; delete the key and import again"
    assert said(found, text="ceph:\n  scrub: ~    # never\n  gateway:\n")[2:-1] == [
        f"  ceph.scrub, ceph.gateway, ceph.gateway.data: {why}"
    ]


def test_a_complete_file_is_said_to_be_one():
    assert said(Inventory())[-1] == "The topology already contains everything that can be imported."
