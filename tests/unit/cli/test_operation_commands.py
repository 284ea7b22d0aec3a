"""The commands that run an operation select their hosts, show what will happen, and keep to their JSON Schemas."""

import pytest

from meshctl.cli.commands import destroy, disk, replace, upgrade
from meshctl.cli.options import node_named, select_nodes
from meshctl.contract.replacement import Place
from meshctl.engine.discovery import roles_of
from meshctl.errors import UsageError
from meshctl.operations.add import AddHost
from meshctl.operations.disk import ReplaceDisk
from meshctl.operations.operation import Steps
from meshctl.operations.reboot import RebootHosts
from meshctl.operations.remove import RemoveHost
from meshctl.operations.replace import ReplaceHost
from meshctl.operations.report import as_json, not_started
from meshctl.operations.upgrade import UpgradeCluster, runbook
from meshctl.operations.upgrade import as_json as packages_json
from tests.roles import golden
from tests.unit.cli.recorded import finished
from tests.unit.cli.schemas import check_fields
from tests.unit.operations.newer_packages import NEWER, NOTHING

TRIANGLE = golden.topology("triangle")
_, NODE2, NODE3 = TRIANGLE.nodes
HELD = {"node1": ["/dev/sdb (M, S, 8.6 GB): an OSD"], "node2": []}
DEAD = Place(("osd.1",), "ATA_X_1 (8.6 GB)", ("osd.1 is down", "/dev/sdb is in its place"), ready=True)
WORKS = Place(("osd.1",), "/dev/sdb (X, 1, 8.6 GB)", ("nothing shows that it fails",), ready=False, works=True)
CLAIMS = {"ceph_mon": ["monitor node3 of Ceph"], "incus": ["instance web continues elsewhere"]}


def test_a_node_by_its_name() -> None:
    assert node_named(TRIANGLE, "node2").id == 2
    with pytest.raises(UsageError) as caught:
        node_named(TRIANGLE, "node7")
    assert caught.value.advice == "The topology has these nodes: node1, node2, node3."


def test_nodes_that_are_named_come_once_and_in_order() -> None:
    assert [node.name for node in select_nodes(TRIANGLE, ["node3", "node1", "node3"])] == ["node1", "node3"]
    assert select_nodes(TRIANGLE, []) == list(TRIANGLE.nodes)


def test_destroy_shows_what_would_be_lost_host_by_host() -> None:
    assert list(destroy._show(TRIANGLE, HELD)) == [
        "This will permanently delete:",
        "  node1",
        "    /dev/sdb (M, S, 8.6 GB): an OSD",
        "  node2",
        "    nothing",
    ]
    assert list(destroy._show(TRIANGLE, {"node1": [], "node2": []})) == [
        "The hosts have nothing that belongs to triangle."
    ]


def test_disk_replace_shows_the_disk_and_what_will_happen() -> None:
    assert list(disk.show(ReplaceDisk(NODE2, NODE2.disks[0], DEAD))) == [
        "osd.1 at node2:/dev/sdb: ATA_X_1 (8.6 GB)",
        "  osd.1 is down",
        "  /dev/sdb is in its place",
        "osd.1 will be recreated on the new disk, and Ceph will copy the data to it.",
    ]
    assert (
        "To replace the disk anyway, pass --working" in list(disk.show(ReplaceDisk(NODE2, NODE2.disks[0], WORKS)))[-2]
    )
    assert "Then you can swap the disk" in list(disk.show(ReplaceDisk(NODE2, NODE2.disks[0], WORKS, working=True)))[-1]


def test_replace_shows_the_stale_entries_layer_by_layer() -> None:
    assert list(replace.show(TRIANGLE, NODE3, CLAIMS)) == [
        "Stale entries of node3 that will be permanently removed from triangle:",
        "  ceph_mon",
        "    monitor node3 of Ceph",
        "  incus",
        "    instance web continues elsewhere",
        f"Then the machine at {NODE3.management} will be bootstrapped as node3.",
    ]
    assert next(iter(replace.show(TRIANGLE, NODE3, {}))) == "triangle has no stale entries of node3."


async def test_only_the_stated_host_key_is_believed() -> None:
    assert replace.host_key_check(None) is None
    confirm = replace.host_key_check("SHA256:abc")
    assert confirm
    assert await confirm(NODE3, "SHA256:abc")
    assert not await confirm(NODE3, "SHA256:abd")


def test_upgrade_shows_each_package_once_with_its_hosts() -> None:
    offers = {"node1": NEWER, "node2": NEWER, "node3": NOTHING}
    lines = "\n".join(upgrade.show(offers, runbook(roles_of(TRIANGLE), offers))).splitlines()
    (frr,) = [line.split() for line in lines if line.startswith("  frr ")]
    assert frr == ["frr", "10.3-3+deb13u1", "10.3-3+deb13u1+mesh1", "localhost", "node1,", "node2"]
    assert lines[-1].startswith("  10. Open vSwitch on node1, node2, one by one")


def test_upgrade_says_when_there_is_nothing_to_do() -> None:
    lines = "\n".join(upgrade.show({"node1": NOTHING}, [])).splitlines()
    assert lines == ["Every installed package is up to date.", "Nothing to do."]


@pytest.mark.parametrize(
    ("command", "operation", "expected"),
    [
        ("add", AddHost(NODE3), {"node": "node3"}),
        ("remove", RemoveHost(NODE3, {"ceph_osd": ["/dev/sdb: an OSD"]}, CLAIMS), {"node": "node3"}),
        ("replace", ReplaceHost(NODE3, CLAIMS), {"node": "node3", "forgotten": CLAIMS}),
        ("destroy", Steps([], {"holdings": HELD}), {"holdings": HELD}),
        (
            "disk-replace",
            ReplaceDisk(NODE2, NODE2.disks[0], DEAD),
            {"disk": "/dev/sdb", "daemons": ["osd.1"], "new_disk": True},
        ),
    ],
)
def test_json_has_the_run_and_the_fields_of_the_operation(command, operation, expected) -> None:
    found = check_fields(command, as_json(finished()) | operation.as_json())
    assert {key: found[key] for key in expected} == expected


def test_json_of_a_reboot_that_never_began_names_all_hosts_as_remaining() -> None:
    found = check_fields("reboot", not_started([]) | RebootHosts(TRIANGLE.nodes).as_json())
    assert (found["rebooted"], found["remaining"]) == ([], ["node1", "node2", "node3"])


@pytest.mark.parametrize("command", ["evacuate", "restore"])
def test_json_of_maintenance_that_never_began(command: str) -> None:
    check_fields(command, not_started([]))


def test_json_of_an_upgrade_and_of_its_dry_run() -> None:
    offers = {"node1": NEWER, "node2": NOTHING}
    assert check_fields("upgrade", not_started([]) | UpgradeCluster(offers).as_json())["packages"]["node2"] == []
    check_fields("upgrade-dry-run", {"packages": packages_json(offers), "runbook": ["first"]})
