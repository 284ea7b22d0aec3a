"""A full cluster is backed up to archives over SFTP and to a repository. It is restored from each on new hosts.

Everything is compared, including the instances' addresses, although a restore creates them in another order.
"""

import hashlib
import os
import socket
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pyrage
import pytest

from meshctl.backup.incus import restore_plan
from tests.lab import filled
from tests.lab.backup.total_loss import lose_everything
from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, Guest, State, wait_for
from tests.lab.nas import Nas, write_topology
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

REMOTE = "rclone:nas:backups/home"
SAME_TIME = "echo {} >hidden; touch -t 202001020304 hidden\n"
SHOW_CA = "cat /etc/ssl/meshctl/ca.crt"
IMPORT_BY_HAND = r"""set -eo pipefail; cd /var/tmp/archives
volume=$(dirname $(cd 0; grep -l "\"$1\"" volumes/*/*/image.json))
rbd create -s 1 incus/by-hand
for part in */$volume/*.diff.gz; do gunzip <$part | rbd import-diff --no-progress - incus/by-hand; done
original=$(rbd snap ls incus/$1 | grep -o 'zombie_meshctl_[^ ]*' | tail -1)
cmp <(rbd export --no-progress incus/by-hand -) <(rbd export --no-progress incus/$1@$original -)
rbd snap purge --no-progress incus/by-hand; rbd rm --no-progress incus/by-hand
"""


@dataclass(frozen=True)
class Saved:
    """The cluster at its last backups."""

    everything: tuple
    ca: str
    machine: State
    archive: tuple[str, ...]
    """The arguments that name the newest archive."""


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    write_topology(made := tmp_path_factory.mktemp("trip"), filled.SECTIONS)
    return made


@pytest.fixture(scope="module")
def sftp(directory):
    """An SFTP server on this machine, and rclone's configuration for it. Yield the directory of the archives."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (served := directory / "sftp").mkdir()
    password = subprocess.check_output(["rclone", "obscure", "secret"], text=True)
    (directory / "rclone.conf").write_text(f"[nas]\ntype=sftp\nhost=127.0.0.1\nport={port}\nuser=me\npass={password}")
    options = [f"--addr=127.0.0.1:{port}", "--user=me", "--pass=secret", f"--cache-dir={directory}"]
    with (
        pytest.MonkeyPatch.context() as patch,
        subprocess.Popen(["rclone", "-q", "serve", "sftp", *options, served]) as server,
    ):
        patch.setenv("RCLONE_CONFIG", str(directory / "rclone.conf"))
        wait_for("the SFTP server", lambda: not subprocess.call(["rclone", "-q", "lsd", "nas:"]), 60)
        (directory / "known_hosts").write_bytes(subprocess.check_output(["ssh-keyscan", f"-p{port}", "127.0.0.1"]))
        patch.setenv("RCLONE_SFTP_KNOWN_HOSTS_FILE", str(directory / "known_hosts"))
        yield served / "backups/home"
        server.terminate()


@pytest.fixture(scope="module")
def nas(directory):
    for lab in running_lab(f"loss{os.getpid()}", topology=str(directory / "my.yaml")):
        (nas := Nas(lab, directory)).run("bootstrap", "--yes")
        yield nas


@pytest.fixture(scope="module")
def lab(nas):
    return nas.lab


def back_up_to_repository(nas):
    with nas.serving():
        return nas.run("backup", f"--out={nas.url('home')}", "--keep=1", "--without=history")


def back_up_to_archive(lab, *options):
    report = lab.report("backup", lab.topology, "--without=history", f"--out={REMOTE}", *options)
    print(f"{report['size'] / 1e6:.1f} MB in {report['wall_s']:.0f} s")
    return report


@pytest.fixture(scope="module")
def machine(lab, sftp):
    """Fill the cluster, and return the last state of its virtual machine."""
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    filled.run(lab, filled.BY_HAND, filled.FILES + SAME_TIME.format(1), filled.OBJECTS)
    left_out = lab.report("backup", lab.topology, "--no-volumes", f"--out={REMOTE}")["left_out"]
    assert len(left_out) == 5, left_out
    state = Guest.launch(lab, "vm").state()
    lab.ssh("node1", "incus stop --force vm")
    return state


@pytest.fixture(scope="module")
def saved(lab, nas, sftp, machine):
    """Back up before and after some changes. The archives come last, so that the newest RBD snapshots are theirs."""
    first, full = back_up_to_repository(nas), back_up_to_archive(lab)
    filled.run(lab, filled.LATER, filled.LATER_FILES + SAME_TIME.format(2), filled.LATER_OBJECTS)
    second = back_up_to_repository(nas)
    more, newest = back_up_to_archive(lab, "--keep=1", "--without=images"), back_up_to_archive(lab)
    assert second["size"] < first["size"] / 10
    assert full["size"] - more["size"] > 70e6
    for report in (second, newest):
        left_out = [line.split(" (")[0] for line in report["left_out"]]
        assert left_out == ["earlier versions of the objects in the S3 bucket photos"]
    assert sorted(one.name for one in sftp.glob("*.age")) == [Path(one["file"]).name for one in (full, more, newest)]
    archive = (lab.topology, newest["file"], f"--age-identity={nas.directory}/key")
    return Saved(filled.everything(lab), lab.ssh("node1", SHOW_CA), machine, archive)


def assert_same_content(lab, file, original):
    """Compare a file with the output of a command on a host, which runs in the mounted CephFS."""
    expected = lab.ssh("node1", f"{filled.MOUNTED}{original} | sha256sum").split()[0]
    assert hashlib.sha256(file.read_bytes()).hexdigest() == expected


@pytest.mark.parametrize(
    ("name", "path", "original"),
    [
        ("web", "/root/c", "incus file pull -q web/root/c -"),
        ("data", "a", "incus file pull -q web/data/a -"),
        ("blog/draft", "/root/a", "incus file pull -q --project blog draft/root/a -"),
        ("raw", "", "rbd export --no-progress incus/custom_default_raw.block -"),
        ("cephfs:shared", "hard", "cat docs/big"),
        ("cephfs:shared", "/docs/big", "cat docs/big"),
        ("s3:photos", "changed", "printf 22"),
    ],
)
def test_a_file_is_fetched_from_an_archive(lab, saved, tmp_path, name, path, original):  # noqa: PLR0917
    check(lab.ok("-o", "json", "extract", *saved.archive, name, path, f"--out={tmp_path}/a"), "meshctl/extract/1")
    assert_same_content(lab, tmp_path / "a", original)


@pytest.mark.parametrize(("name", "path"), [("cephfs:shared", "gone"), ("web", "/root"), ("nobody", "a")])
def test_what_the_newest_archive_lacks_is_not_fetched(lab, saved, tmp_path, name, path):
    assert lab.call("extract", *saved.archive, name, path, f"--out={tmp_path}/a").returncode == 1
    assert not list(tmp_path.iterdir())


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
def test_a_file_or_directory_is_fetched_from_the_repository(nas, saved, tmp_path, name, path, file, original):  # noqa: PLR0917
    nas.run("extract", f"restic:{nas.path('home')}", name, path, f"--out={tmp_path}/a")
    assert_same_content(nas.lab, tmp_path / "a" / file, original)


def test_volumes_files_and_objects_can_be_read_without_meshctl(lab, saved, sftp, directory):
    """The commands are those of docs/reference/archives.md."""
    assert saved
    identity = pyrage.x25519.Identity.from_str((directory / "key").read_text())
    for number, archive in enumerate(sorted(sftp.glob("*.age"))):
        unpack = f"mkdir -p /var/tmp/archives/{number} && tar -x -C /var/tmp/archives/{number}"
        lab.ssh("node1", unpack, given=pyrage.decrypt(archive.read_bytes(), [identity]))
    for image in ("custom_default_raw.block", "container_web"):
        lab.ssh("node1", "bash -s", image, given=IMPORT_BY_HAND)
    unpack = "for archive in /var/tmp/archives/*; do cat $archive/{}/*.part.gz | tar -xz -C /var/tmp/files; done"
    lab.ssh("node1", f"mkdir /var/tmp/files; {unpack.format('cephfs/shared')}")
    lab.ssh("node1", f"{filled.MOUNTED}cmp docs/big /var/tmp/files/docs/big; cmp changed /var/tmp/files/changed")
    assert "./gone" in lab.ssh("node1", "cat /var/tmp/archives/*/cephfs/shared/removed").split("\0")
    assert lab.ssh("node1", "cat /var/tmp/archives/1/s3/photos/*.part.gz | tar -xzO changed") == "22"


def assert_same_cluster(lab, saved):
    lab.ssh("node1", "incus start scratch web vm && incus start draft post --project blog")
    Guest.reach(lab, "vm").assert_lost_no_write(saved.machine)
    lab.ssh("node1", "incus stop --force vm")
    filled.check_same(lab, *saved.everything)


def test_the_archives_and_the_key_restore_the_same_cluster(lab, nas, saved):
    lose_everything(lab)
    check(lab.ok("-o", "json", "restore-backup", *saved.archive), "meshctl/restore-backup-files/1")
    nas.run("bootstrap", "--yes")
    print(told := lab.ok("restore-backup", *saved.archive, "--yes"))
    assert all(line in told for line in restore_plan.DIFFERENCES)
    assert_same_cluster(lab, saved)
    lab.ssh("node1", "incus snapshot restore web third && incus file pull -q web/root/c - | grep -x third")
    assert lab.report("restore-backup", *saved.archive, "--yes")["lacking"] == []
    nas.run("verify")


def test_the_repository_and_the_key_restore_the_same_cluster(lab, nas, saved):
    lose_everything(lab)
    nas.run("restore-backup", f"restic:{nas.path('home')}")
    nas.run("bootstrap", "--yes")
    assert lab.ssh("node2", SHOW_CA) == saved.ca
    with nas.serving():
        assert "lacks the password" in lab.call("backup", lab.topology, f"--out={nas.url('home')}").stderr
        nas.run("restore-backup", nas.url("home"))
        assert_same_cluster(lab, saved)
        assert nas.run("backup", f"--out={nas.url('home')}", "--only=web")["size"] < 5e6
