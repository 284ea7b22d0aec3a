"""A cluster that the first release built, taken over by today's code while it works."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import paths
from tests.lab.conftest import TRIANGLE, Lab, running_lab
from tests.lab.load import NODES, PING, gaps, longest
from tests.lab.maintenance.reboots import boot, working
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

FIRST_RELEASE = "a7f901f"


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The first release's source."""
    return source_of(FIRST_RELEASE, tmp_path_factory.mktemp("released"))


def as_then(file: Path) -> None:
    """Leave out of a lab's plan what the first release doesn't know; today's code can do without."""
    plan = json.loads(file.read_text())
    del plan["gateway6"]
    for host in plan["hosts"]:
        for key in ("bridge", "release", "image"):
            del host[key]
    file.write_text(json.dumps(plan))


@pytest.fixture(scope="module")
def built(released: Path) -> Iterator[Lab]:
    """Hosts that the first release made a cluster."""
    for lab in running_lab("takeover", "--no-backports"):
        as_then(paths(lab.name).plan)
        command = [sys.executable, "-m", "meshctl", "-o", "json", f"--lab={lab.name}", "bootstrap", TRIANGLE, "--yes"]
        done = subprocess.run(command, cwd=released, capture_output=True, text=True, timeout=900, check=False)
        assert done.returncode == 0, done.stderr
        assert json.loads(done.stdout)["ok"]
        yield lab


def test_nothing_stands_still_while_it_is_taken_over(built: Lab) -> None:
    boots = [boot(built, node) for node in NODES]
    with working(built) as load:
        print(f"taken over with {built.bootstrap()['changed']} changes")
        silent = {pair: longest(gaps(load.pings(*pair), PING)) for pair in load.pairs()}
        slowest = max((took for node in NODES for _, took in load.writes(node)), default=0.0)
        print(f"longest silence between instances {max(silent.values()):.2f} s, longest write {slowest:.2f} s")
        assert max(silent.values()) < 1, silent
        assert [load.failures(node) for node in NODES] == [[], [], []]
        assert [load.lost_writes(node) for node in NODES] == [[], [], []]
    assert [boot(built, node) for node in NODES] == boots
    assert built.bootstrap()["changed"] == 0


def test_its_state_folder_serves_the_other_commands(built: Lab, tmp_path: Path) -> None:
    built.ok("verify", built.topology)
    assert built.report("status", built.topology)["state"] == "healthy"
    phrase = tmp_path / "phrase"
    phrase.touch(0o600)
    phrase.write_text("correct horse battery staple\n")
    built.ok("backup", built.topology, "--no-volumes", f"--out={tmp_path}/archive", f"--passphrase-file={phrase}")
