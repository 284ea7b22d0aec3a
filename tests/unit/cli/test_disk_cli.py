"""`disk replace`: what is refused before any host is asked, what it shows, and what JSON promises."""

import json

import pytest

from meshctl.cli.commands.disk import show
from meshctl.cli.main import run
from meshctl.contract.replacement import Place
from meshctl.operations.disk import ReplaceDisk
from meshctl.operations.report import as_json
from tests.roles import golden
from tests.unit.cli.recorded import finished
from tests.unit.cli.schemas import check

TRIANGLE = golden.topology("triangle")
NODE2 = TRIANGLE.nodes[1]
FILE = str(TRIANGLE.source)
DEAD = Place(("osd.1",), "ATA_X_1 (8.6 GB)", ("osd.1 is down", "/dev/sdb is in its place"), ready=True)
WORKS = Place(("osd.1",), "/dev/sdb (X, 1, 8.6 GB)", ("nothing shows that it fails",), ready=False, works=True)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("node2:/dev/sdx",), "node2:/dev/sdx: the topology has no such disk"),
        (("node9:/dev/sdb",), "node1:/dev/sdb, node2:/dev/sdb, node3:/dev/sdb"),
        (("node2:/dev/sdb", "--wipe", "node1:/dev/sdb"), "excludes node1"),
    ],
)
def test_wrong_usage(arguments: tuple[str, ...], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(("disk", "replace", FILE, *arguments)) == 1
    assert said in capsys.readouterr().err


def test_what_is_shown_before_the_question() -> None:
    assert list(show(ReplaceDisk(NODE2, NODE2.disks[0], DEAD))) == [
        "osd.1 at node2:/dev/sdb: ATA_X_1 (8.6 GB)",
        "  osd.1 is down",
        "  /dev/sdb is in its place",
        "osd.1 will be recreated on the new disk, and Ceph will copy the data to it.",
    ]
    assert "To replace the disk anyway, pass --working" in list(show(ReplaceDisk(NODE2, NODE2.disks[0], WORKS)))[-2]
    assert "Then you can swap the disk" in list(show(ReplaceDisk(NODE2, NODE2.disks[0], WORKS, working=True)))[-1]


def test_json_is_a_run_and_whose_disk_it_is() -> None:
    operation = ReplaceDisk(NODE2, NODE2.disks[0], DEAD)
    told = {"schema": "meshctl/disk-replace/1", **as_json(finished()), **operation.as_json()}
    found = check(json.dumps(told), "meshctl/disk-replace/1")
    assert (found["disk"], found["daemons"], found["new_disk"]) == ("/dev/sdb", ["osd.1"], True)
