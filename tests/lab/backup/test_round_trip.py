"""A full cluster is backed up over SFTP, loses all hosts, and is restored. Everything is compared."""

import hashlib
import os
import socket
import subprocess
from pathlib import Path

import pyrage
import pytest

from meshctl.backup.incus import restore_plan
from tests.lab import filled
from tests.lab.conftest import running_lab
from tests.lab.filled import check_same, everything, run
from tests.lab.guests import IMAGE, wait_for
from tests.lab.nas import write_topology
from tests.unit.cli.schemas import check

pytestmark = [
    pytest.mark.lab,
    pytest.mark.long,
]

REMOTE = "rclone:nas:backups/home"
IMPORT_BY_HAND = r"""set -eo pipefail; cd /var/tmp/archives
volume=$(dirname $(cd 0; grep -l "\"$1\"" volumes/*/*/image.json))
rbd create -s 1 incus/by-hand
for part in */$volume/*.diff.gz; do gunzip <$part | rbd import-diff --no-progress - incus/by-hand; done
original=$(rbd snap ls incus/$1 | grep -o 'zombie_meshctl_[^ ]*' | tail -1)
cmp <(rbd export --no-progress incus/by-hand -) <(rbd export --no-progress incus/$1@$original -)
rbd snap purge --no-progress incus/by-hand; rbd rm --no-progress incus/by-hand
"""


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    write_topology(made := tmp_path_factory.mktemp("trip"), filled.SECTIONS)
    return made


@pytest.fixture(scope="module")
def nas(directory):
    """An SFTP server on this machine, and rclone's configuration for it."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (served := directory / "nas").mkdir()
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
def lab(directory):
    for lab in running_lab(f"trip{os.getpid()}", topology=str(directory / "my.yaml")):
        lab.ok("bootstrap", lab.topology, "--yes", f"--age-identity={directory}/key")
        yield lab


@pytest.fixture(scope="module")
def saved(lab, nas, directory):
    """All that the cluster holds, and the arguments that name its newest archive."""
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    run(lab, filled.BY_HAND, filled.FILES, filled.OBJECTS)
    plain = lab.report("backup", lab.topology, "--no-volumes", f"--out={REMOTE}")
    print(*plain["left_out"], sep="\n")
    assert len(plain["left_out"]) == 5
    full = lab.report("backup", lab.topology, "--without=history", f"--out={REMOTE}")
    run(lab, filled.LATER, filled.LATER_FILES, filled.LATER_OBJECTS)
    more = lab.report("backup", lab.topology, "--without=history", f"--out={REMOTE}", "--keep=1", "--without=images")
    assert full["size"] - more["size"] > 70e6
    newest = lab.report("backup", lab.topology, "--without=history", f"--out={REMOTE}")
    print(*(f"{one['size'] / 1e6:.1f} MB in {one['wall_s']:.0f} s" for one in (full, more, newest)), sep=", then ")
    assert [line.split(" (")[0] for line in newest["left_out"]] == [
        "earlier versions of the objects in the S3 bucket photos"
    ]
    assert sorted(one.name for one in nas.glob("*.age")) == [Path(one["file"]).name for one in (full, more, newest)]
    return everything(lab), (lab.topology, newest["file"], f"--age-identity={directory}/key")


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
def test_a_single_file_is_fetched(lab, saved, tmp_path, name, path, original):  # noqa: PLR0917
    check(lab.ok("-o", "json", "extract", *saved[1], name, path, f"--out={tmp_path}/a"), "meshctl/extract/1")
    expected = lab.ssh("node1", f"{filled.MOUNTED}{original} | sha256sum").split()[0]
    assert hashlib.sha256((tmp_path / "a").read_bytes()).hexdigest() == expected


@pytest.mark.parametrize(("name", "path"), [("cephfs:shared", "gone"), ("web", "/root"), ("nobody", "a")])
def test_what_the_newest_archive_lacks_is_not_fetched(lab, saved, tmp_path, name, path):
    assert lab.call("extract", *saved[1], name, path, f"--out={tmp_path}/a").returncode == 1
    assert not list(tmp_path.iterdir())


def test_volumes_files_and_objects_can_be_read_without_meshctl(lab, saved, nas, directory):
    """The commands are those of docs/reference/archives.md."""
    assert saved
    identity = pyrage.x25519.Identity.from_str((directory / "key").read_text())
    for number, archive in enumerate(sorted(nas.glob("*.age"))):
        unpack = f"mkdir -p /var/tmp/archives/{number} && tar -x -C /var/tmp/archives/{number}"
        lab.ssh("node1", unpack, given=pyrage.decrypt(archive.read_bytes(), [identity]))
    for image in ("custom_default_raw.block", "container_web"):
        lab.ssh("node1", "bash -s", image, given=IMPORT_BY_HAND)
    unpack = "for archive in /var/tmp/archives/*; do cat $archive/{}/*.part.gz | tar -xz -C /var/tmp/files; done"
    lab.ssh("node1", f"mkdir /var/tmp/files; {unpack.format('cephfs/shared')}")
    lab.ssh("node1", f"{filled.MOUNTED}cmp docs/big /var/tmp/files/docs/big; cmp changed /var/tmp/files/changed")
    assert "./gone" in lab.ssh("node1", "cat /var/tmp/archives/*/cephfs/shared/removed").split("\0")
    assert lab.ssh("node1", "cat /var/tmp/archives/1/s3/photos/*.part.gz | tar -xzO changed") == "22"


def test_the_restored_cluster_is_the_same(lab, saved, directory):
    (settings, contents), archive = saved
    assert lab.report("restore-backup", *archive, "--yes")["lacking"] == []
    for change in ("down", "up"):
        lab.ok("lab", change, lab.topology)
    Path(lab.topology).unlink()
    lab.ok("restore-backup", *archive)
    lab.ok("bootstrap", lab.topology, "--yes", f"--age-identity={directory}/key")
    print(told := lab.ok("restore-backup", *archive, "--yes"))
    assert all(line in told for line in restore_plan.DIFFERENCES)
    lab.ssh("node1", "incus start scratch web && incus start draft post --project blog")
    check_same(lab, settings, contents)
    lab.ssh("node1", "incus snapshot restore web third && incus file pull -q web/root/c - | grep -x third")
    assert lab.report("restore-backup", *archive, "--yes")["lacking"] == []
    lab.ok("verify", lab.topology, f"--age-identity={directory}/key")
