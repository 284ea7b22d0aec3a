"""After an upgrade from 0.5.0, backups hold the guests' data, say what they lack, and are read without privileges."""

import json
import os
import subprocess
import sys

import pytest

from tests.lab.backup.single_host import write_single_host
from tests.lab.backup.windows import window
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, until
from tests.lab.nas import Nas
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "7e5f186d"
NOW = "systemctl start meshctl-timers.service"
WATCH_PARSERS = """until test -e /run/watched; do
for pid in $(pgrep -x 'debugfs|e2fsck|fuse2fs'); do
awk '/^(Uid|Seccomp|CapEff):/ {printf "%s ", $2} END {print ""}' /proc/$pid/status
done; sleep 0.02; done 2>/dev/null >/run/parsers"""


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    """A host that the last release built, with a scheduled archive whose destination is not mounted yet."""
    directory = tmp_path_factory.mktemp("defaults")
    topology = write_single_host(directory, f"incus_series: 7.0\nbackup: {{to: /mnt, keep: 1, {window()}}}\n")
    source = source_of(RELEASE, directory / "source")
    for lab in running_lab(f"dflt{os.getpid()}", topology=topology):
        nas = Nas(lab, directory)
        old = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", *nas.words("bootstrap", "--yes")]
        subprocess.run(old, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, timeout=1200, check=True)
        launch_containers(lab, web="", files="-s local")
        lab.ssh("node1", "incus exec -T web -- sh -c 'echo mine >/root/a; sync -f /root/a'")
        with nas.serving():
            yield nas


def scheduled_backup(lab):
    """Let the host run the job of this window again, and return its record."""
    key = "meshctl/timers/backup"
    record = json.loads(lab.ssh("node1", f"ceph config-key get {key}")) | {"over": False}
    lab.ssh("node1", f"ceph config-key set {key} -i -", given=json.dumps(record))
    until(lab, "node1", f"{NOW}; ceph config-key get {key} | grep 'over.: true' || ! sleep 3", 600)
    return json.loads(lab.ssh("node1", f"ceph config-key get {key}"))


def archives(lab):
    return lab.ssh("node1", "cd /mnt/meshctl-* && ls").split()


def needed_space(nas):
    plan = json.loads(nas.lab.call("-ojson", *nas.words("plan")).stdout)
    return [note for note in plan["notes"] if "needs room for 2 such archives" in note]


def test_a_scheduled_archive_gets_the_guests_after_the_plan_has_named_its_size(nas):
    print(notes := needed_space(nas))
    assert notes
    nas.run("bootstrap", "--yes")
    nas.lab.ssh("node1", "mount -t ramfs nas /mnt")
    record = scheduled_backup(nas.lab)
    assert (record["failure"], record.get("left_out", "")) == ("", "")
    assert [name.endswith(".full.tar.age") for name in archives(nas.lab)] == [True]


def test_an_export_without_room_fails_the_scheduled_archive_and_deletes_nothing(nas):
    lab, before = nas.lab, archives(nas.lab)
    lab.ssh("node1", "mount -t tmpfs -o size=64k small /var/lib/incus/backups")
    try:
        assert "the export of the instance files needs" in scheduled_backup(lab)["failure"]
        assert (archives(lab)[:1], archives(lab)[-1].endswith(".incomplete")) == (before, True)
        assert "timer-failed" in lab.call("-ojson", *nas.words("status", "--timeout=60")).stdout
    finally:
        lab.ssh("node1", "umount /var/lib/incus/backups")


def test_a_host_parses_a_file_system_without_privileges(nas, tmp_path):
    assert nas.run("backup", f"--out={nas.url('home')}")["guests"] == ["files", "web"]
    nas.lab.ssh("node1", "cat >/run/watch && systemd-run -q -p RuntimeMaxSec=600 sh /run/watch", given=WATCH_PARSERS)
    try:
        nas.run("extract", nas.url("home"), "web", "/root", f"--out={tmp_path}/root")
    finally:
        nas.lab.ssh("node1", "touch /run/watched")
    assert (tmp_path / "root/a").read_text() == "mine\n"
    seen = {line.strip() for line in nas.lab.ssh("node1", "cat /run/parsers").splitlines()}
    assert seen - {""} == {"65534 0000000000000000 2"}
