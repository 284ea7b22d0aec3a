"""A full cluster is backed up to a repository, loses all hosts, and is restored. Everything is compared."""

import hashlib
import os
from pathlib import Path

import pytest

from tests.lab import filled
from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, Guest
from tests.lab.nas import Nas, write_topology

pytestmark = [pytest.mark.lab, pytest.mark.long]

SAME_TIME = "echo {} >hidden; touch -t 202001020304 hidden\n"


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    topology = write_topology(directory := tmp_path_factory.mktemp("loss"), filled.SECTIONS)
    for lab in running_lab(f"loss{os.getpid()}", topology=topology):
        (nas := Nas(lab, directory)).run("bootstrap", "--yes")
        lab.ssh("node1", "sh -s default box box", given=IMAGE)
        filled.run(lab, filled.BY_HAND, filled.FILES + SAME_TIME.format(1), filled.OBJECTS)
        yield nas


@pytest.fixture(scope="module")
def saved(nas):
    """All that the cluster holds at its second backup, and the last state of its virtual machine."""
    machine = Guest.launch(nas.lab, "vm")
    state = machine.state()
    nas.lab.ssh("node1", "incus stop --force vm")
    with nas.serving():
        full = nas.run("backup", f"--out={nas.url('home')}", "--keep=1", "--without=history")
        filled.run(nas.lab, filled.LATER, filled.LATER_FILES + SAME_TIME.format(2), filled.LATER_OBJECTS)
        more = nas.run("backup", f"--out={nas.url('home')}", "--keep=1", "--without=history")
    assert more["size"] < full["size"] / 10
    assert [line.split(" (")[0] for line in more["left_out"]] == [
        "earlier versions of the objects in the S3 bucket photos"
    ]
    return filled.everything(nas.lab), machine, state


@pytest.mark.parametrize(
    ("name", "path", "file", "original"),
    [
        ("web", "/root", "c", "incus file pull -q web/root/c -"),
        ("blog/draft", "/root", "a", "incus file pull -q --project blog draft/root/a -"),
        ("raw", "", "", "rbd export --no-progress incus/custom_default_raw.block -"),
        ("cephfs:shared", "soft", "", "cat docs/big"),
        ("s3:photos", "changed", "", "printf 22"),
        ("s3:notes", "/", "a", "printf hand"),
    ],
)
def test_a_file_or_directory_is_fetched(nas, saved, tmp_path, name, path, file, original):  # noqa: PLR0917
    nas.run("extract", f"restic:{nas.path('home')}", name, path, f"--out={tmp_path}/a")
    expected = nas.lab.ssh("node1", f"{filled.MOUNTED}{original} | sha256sum").split()[0]
    assert hashlib.sha256((tmp_path / "a" / file).read_bytes()).hexdigest() == expected


def test_the_repository_and_the_key_restore_the_same_cluster(nas, saved):
    lab, (everything, machine, state) = nas.lab, saved
    ca = lab.ssh("node1", "cat /etc/ssl/meshctl/ca.crt")
    for change in ("down", "up"):
        lab.ok("lab", change, lab.topology)
    Path(lab.topology).unlink()
    nas.run("restore-backup", f"restic:{nas.path('home')}")
    nas.run("bootstrap", "--yes")
    assert lab.ssh("node2", "cat /etc/ssl/meshctl/ca.crt") == ca
    with nas.serving():
        assert "lacks the password" in lab.call("backup", lab.topology, f"--out={nas.url('home')}").stderr
        nas.run("restore-backup", nas.url("home"))
        lab.ssh("node1", "incus start scratch web vm && incus start draft post --project blog")
        Guest.reach(lab, machine.name).assert_lost_no_write(state)
        lab.ssh("node1", "incus stop --force vm")
        filled.check_same(lab, *everything)
        assert nas.run("backup", f"--out={nas.url('home')}", "--only=web")["size"] < 5e6


def test_a_guest_is_rehearsed(nas, saved):
    nas.lab.ok("lab", "down", nas.lab.topology)
    report = nas.run("rehearse", "--offline", f"--backup=restic:{nas.path('home')}", "--only=web")
    assert any(phase["summary"].startswith("instances started: 1") for phase in report["phases"])
