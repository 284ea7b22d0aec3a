"""A cluster that the first release built, taken over by today's code while it works."""

import json
from pathlib import Path

import pytest

from meshctl.lab.names import paths
from tests.lab.conftest import running_lab
from tests.lab.load import NODES, PING, gaps, longest
from tests.lab.maintenance.reboots import working
from tests.lab.steps import boot_id
from tests.lab.upgrades.earlier_releases import bootstrap_with

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

FIRST_RELEASE = "a7f901f"


def as_then(file: Path):
    """Leave out of a lab's plan what the first release doesn't know; today's code can do without."""
    plan = json.loads(file.read_text())
    del plan["gateway6"]
    for host in plan["hosts"]:
        for key in ("bridge", "release", "image"):
            del host[key]
    file.write_text(json.dumps(plan))


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    for lab in running_lab("takeover", "--no-backports"):
        as_then(paths(lab.name).plan)
        bootstrap_with(FIRST_RELEASE, lab, tmp_path_factory.mktemp("released"))
        yield lab


def test_nothing_stands_still_while_it_is_taken_over(built):
    boots = [boot_id(built, node) for node in NODES]
    with working(built) as load:
        print(f"taken over with {built.bootstrap()['changed']} changes")
        silent = {pair: longest(gaps(load.pings(*pair), PING)) for pair in load.pairs()}
        slowest = max((took for node in NODES for _, took in load.writes(node)), default=0.0)
        print(f"longest silence between instances {max(silent.values()):.2f} s, longest write {slowest:.2f} s")
        assert max(silent.values()) < 1, silent
        assert [load.failures(node) for node in NODES] == [[], [], []]
        assert [load.lost_writes(node) for node in NODES] == [[], [], []]
    assert [boot_id(built, node) for node in NODES] == boots
    assert built.bootstrap()["changed"] == 0


def test_its_state_folder_serves_the_other_commands(built, tmp_path):
    built.ok("verify", built.topology)
    assert built.report("status", built.topology)["state"] == "healthy"
    phrase = tmp_path / "phrase"
    phrase.touch(0o600)
    phrase.write_text("correct horse battery staple\n")
    built.ok("backup", built.topology, "--no-volumes", f"--out={tmp_path}/archive", f"--passphrase-file={phrase}")
