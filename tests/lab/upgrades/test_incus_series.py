"""A cluster moves from Incus 6.0 to 7.0 as meshctl advises, and a new machine follows.

The tests continue one another.
"""

import os
import re
import shlex
from pathlib import Path

import pytest

from tests.lab.advice import doctor
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.load import NODES
from tests.lab.steps import fingerprint

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The lab's `rbd map` needs the two packages.
TOPOLOGY = (ROOT / TRIANGLE).read_text() + (
    "incus: {virtual_machines: false}\npackages: {extra: [qemu-utils, qemu-block-extra]}\n"
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Yield a cluster with Incus 6.0, on hosts whose repository has both series."""
    topology = tmp_path_factory.mktemp("series") / "my.yaml"
    topology.write_text(f"{TOPOLOGY}incus_series: 6.0\n")
    for lab in running_lab(f"series{os.getpid()}", "--image", "bare", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


def select(lab, series):
    Path(lab.topology).write_text(f"{TOPOLOGY}incus_series: {series}\n" if series else TOPOLOGY)


def running_series(lab):
    return {re.search(r"Server version: (\d+\.\d+)", lab.ssh(node, "incus version"))[1] for node in NODES}


def refusal(lab):
    """Return the message of a bootstrap that is refused."""
    done = lab.call("bootstrap", lab.topology, "--yes")
    assert done.returncode == 6, done.stdout + done.stderr
    print(done.stderr)
    return " ".join(done.stderr.split())


def hosts_with_note(report):
    return {note["host"] for note in report["notes"] if note["issue"] == "incus-lacks-fixes"}


def test_an_existing_cluster_keeps_its_series_without_the_key_and_gets_a_note(lab):
    select(lab, None)
    assert lab.bootstrap()["ok"]
    assert running_series(lab) == {"6.0"}
    report = doctor(lab, 60)
    assert (report["issues"], hosts_with_note(report)) == ([], set(NODES))


def test_an_edit_changes_nothing_until_the_advised_upgrade_has_run(lab):
    select(lab, "7.0")
    command = re.search(r"Run `meshctl (upgrade [^`]+)`", refusal(lab))[1]
    assert lab.ssh("node1", "find /etc/apt -name '*backports*'") == ""
    lab.ok(*shlex.split(command), "--yes", timeout=1500)
    assert running_series(lab) == {"7.0"}
    again = lab.report(*shlex.split(command), "--yes")
    assert (again["changed"], again["packages"]["node1"]) == (0, [])
    assert lab.bootstrap()["ok"]
    assert hosts_with_note(doctor(lab, 60)) == set()


def test_a_downgrade_is_refused(lab):
    select(lab, "6.0")
    assert "the cluster runs Incus 7.0, which cannot be downgraded to 6.0" in refusal(lab)


def test_a_new_machine_gets_the_series_of_the_members_without_the_key(lab):
    select(lab, None)
    lab.ok("lab", "renew", lab.topology, "node3")
    lab.ok("replace", lab.topology, "node3", "--yes", "node3", "--host-key", fingerprint(lab, "node3"), timeout=1500)
    assert running_series(lab) == {"7.0"}
