"""After an upgrade from 0.5.0, backups hold the guests' data, say what they lack, and are read without privileges."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.backup.windows import window
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, until
from tests.lab.nas import Nas, write_topology
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "7e5f186d"
SECTIONS = "incus_series: 7.0\nceph: {filesystems: {shared: {}}}\n"
NOW = "systemctl start meshctl-timers.service"
WATCH_PARSERS = """until test -e /run/watched; do
for pid in $(pgrep -x 'debugfs|e2fsck|fuse2fs'); do
awk '/^(Uid|Seccomp|CapEff):/ {printf "%s ", $2} END {print ""}' /proc/$pid/status
done; sleep 0.02; done 2>/dev/null >/run/parsers"""


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    """A cluster that the last release built, with a scheduled archive whose destination is not mounted yet."""
    directory = tmp_path_factory.mktemp("defaults")
    topology = write_topology(directory, f"{SECTIONS}backup: {{to: /mnt, keep: 1, {window()}}}\n")
    source = source_of(RELEASE, directory / "source")
    for lab in running_lab(f"dflt{os.getpid()}", topology=topology):
        nas = Nas(lab, directory)
        old = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", *nas.words("bootstrap", "--yes")]
        subprocess.run(old, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, timeout=1200, check=True)
        launch_containers(lab, web="--target node1", files="-s local --target node1")
        lab.ssh("node1", "incus exec -T web -- sh -c 'echo mine >/root/a; sync -f /root/a'")
        with nas.serving():
            yield nas


def scheduled_backup(lab):
    """Let node2 run the job of this window again, and return its record."""
    key = "meshctl/timers/backup"
    record = json.loads(lab.ssh("node2", f"ceph config-key get {key}")) | {"over": False}
    lab.ssh("node2", f"ceph config-key set {key} -i -", given=json.dumps(record))
    until(lab, "node2", f"{NOW}; ceph config-key get {key} | grep 'over.: true' || ! sleep 3", 600)
    return json.loads(lab.ssh("node2", f"ceph config-key get {key}"))


def archives(lab):
    return lab.ssh("node2", "cd /mnt/meshctl-* && ls").split()


def needed_space(nas):
    plan = json.loads(nas.lab.call("-ojson", *nas.words("plan")).stdout)
    return [note for note in plan["notes"] if "needs room for 2 such archives" in note]


def test_a_scheduled_archive_gets_the_guests_after_the_plan_has_named_its_size(nas):
    print(notes := needed_space(nas))
    assert notes
    nas.run("bootstrap", "--yes")
    nas.lab.ssh("node2", "mount -t ramfs nas /mnt")
    record = scheduled_backup(nas.lab)
    assert (record["failure"], record.get("left_out", "")) == ("", "")
    assert [name.endswith(".full.tar.age") for name in archives(nas.lab)] == [True]


def test_an_export_without_room_fails_both_kinds_of_backup_and_deletes_nothing(nas):
    lab, before = nas.lab, archives(nas.lab)
    assert nas.run("backup", f"--out={nas.url('home')}", "--keep=1")["guests"] == ["cephfs:shared", "files", "web"]
    snapshots = set(nas.path("home").glob("snapshots/*"))
    lab.ssh("node1", "mount -t tmpfs -o size=64k small /var/lib/incus/backups")
    try:
        assert "the export of the instance files needs" in scheduled_backup(lab)["failure"]
        assert (archives(lab)[:1], archives(lab)[-1].endswith(".incomplete")) == (before, True)
        assert "timer-failed" in lab.call("-ojson", *nas.words("status", "--timeout=60")).stdout
        code, text = nas.failure("backup", f"--out={nas.url('home')}", "--keep=1")
    finally:
        lab.ssh("node1", "umount /var/lib/incus/backups")
    assert (code, "no backup of files" in text) == (4, True), text
    assert snapshots <= set(nas.path("home").glob("snapshots/*"))


def test_a_plain_backup_holds_the_guests_and_names_what_it_cannot_hold(nas, tmp_path):
    nas.lab.ssh("node1", "mkdir /srv/data && incus config device add files data disk source=/srv/data path=/srv")
    nas.lab.ssh("node1", "rbd create -s 1 incus/mine")
    code, text = nas.failure("backup", f"--out={tmp_path}")
    print(text)
    assert (code, "the host's /srv/data" in text, "incus/mine" in text) == (4, True, True)
    archive = nas.run("backup", f"--out={tmp_path}", "--without=unmanaged")["file"]
    nas.run("extract", archive, "web", "/root/a", f"--out={tmp_path}/a")
    assert (tmp_path / "a").read_text() == "mine\n"


def test_a_lost_config_on_a_server_is_handed_to_the_owner(nas):
    (nas.path("home") / "config").unlink()
    code, text = nas.failure("repository repair", nas.url("home"))
    handed = Path(text.partition("copy those in ")[2].split()[0])
    (nas.path("home") / "config").write_bytes((handed / "config").read_bytes())
    assert (code, nas.run("repository repair", nas.url("home"))["lacking"]) == (4, [])


def test_a_host_parses_a_file_system_without_privileges(nas, tmp_path):
    nas.lab.ssh("node1", "cat >/run/watch && systemd-run -q -p RuntimeMaxSec=600 sh /run/watch", given=WATCH_PARSERS)
    try:
        nas.run("extract", nas.url("home"), "web", "/root", f"--out={tmp_path}/root")
    finally:
        nas.lab.ssh("node1", "touch /run/watched")
    assert (tmp_path / "root/a").read_text() == "mine\n"
    seen = {line.strip() for line in nas.lab.ssh("node1", "cat /run/parsers").splitlines()}
    assert seen - {""} == {"65534 0000000000000000 2"}
