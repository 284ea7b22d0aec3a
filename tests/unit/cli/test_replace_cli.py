"""`replace`: what is refused before any host is asked, what it shows, and what JSON promises."""

import json

import pytest

from meshctl.cli.commands.replace import host_key_check, show
from meshctl.cli.main import run
from meshctl.operations.add import AddHost
from meshctl.operations.remove import RemoveHost
from meshctl.operations.replace import ReplaceHost
from meshctl.operations.report import as_json
from tests.roles import golden
from tests.unit.cli.recorded import finished
from tests.unit.cli.schemas import check

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]
FILE = str(TRIANGLE.source)
CLAIMS = {"ceph_mon": ["monitor node3 of Ceph"], "incus": ["instance web continues elsewhere"]}


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("replace", FILE, "node9", "--yes", "node9"), "there is no node node9"),
        (("add", FILE, "node9", "--yes"), "there is no node node9"),
        (("remove", FILE, "node9", "--yes", "node9"), "there is no node node9"),
        (("replace", FILE, "node3", "--wipe", "node1:/dev/sdb"), "excludes node1"),
    ],
)
def test_wrong_usage(arguments: tuple[str, ...], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(arguments) == 1
    assert said in capsys.readouterr().err


def test_what_is_forgotten_is_shown_layer_by_layer() -> None:
    assert list(show(TRIANGLE, NODE3, CLAIMS)) == [
        "Stale entries of node3 that will be permanently removed from triangle:",
        "  ceph_mon",
        "    monitor node3 of Ceph",
        "  incus",
        "    instance web continues elsewhere",
        f"Then the machine at {NODE3.management} will be bootstrapped as node3.",
    ]
    assert next(iter(show(TRIANGLE, NODE3, {}))) == "triangle has no stale entries of node3."


async def test_only_the_stated_host_key_is_believed() -> None:
    assert host_key_check(None) is None
    confirm = host_key_check("SHA256:abc")
    assert confirm
    assert await confirm(NODE3, "SHA256:abc")
    assert not await confirm(NODE3, "SHA256:abd")


def test_json_of_add_and_remove() -> None:
    held = {"ceph_osd": ["/dev/sdb: an OSD"]}
    for command, operation in (("add", AddHost(NODE3)), ("remove", RemoveHost(NODE3, held, CLAIMS))):
        told = {"schema": f"meshctl/{command}/1", **as_json(finished()), **operation.as_json()}
        assert check(json.dumps(told), f"meshctl/{command}/1")["node"] == "node3"


def test_json_is_a_run_and_what_was_forgotten() -> None:
    told = {"schema": "meshctl/replace/1", **as_json(finished()), **ReplaceHost(NODE3, CLAIMS).as_json()}
    found = check(json.dumps(told), "meshctl/replace/1")
    assert (found["node"], found["forgotten"]) == ("node3", CLAIMS)
