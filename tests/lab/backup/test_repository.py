"""Backups to restic repositories on real daemons: what they cost, what interrupts them, and what they restore."""

import asyncio
import hashlib
import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.reaching import open_repository
from meshctl.backup.operations.to_repository import BackupToRepository
from meshctl.backup.repository.access import access_for, key_of
from meshctl.backup.selection import Selection
from meshctl.operations.job import Job, run_job
from meshctl.operations.operator import Operator
from meshctl.topology import load
from tests.lab import filled
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import IMAGE, until, wait_for
from tests.lab.nas import Nas, write_key, write_topology
from tests.lab.steps import without_power
from tests.life.topologies import window
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

SECTIONS = "ceph: {filesystems: {shared: {}}, gateway: {tls: true, users: [app]}}\n"
GUESTS = """set -e; exec </dev/null
incus storage volume create remote data size=400MiB; incus storage volume create remote raw --type block size=64MiB
for name in web idle; do incus create -q box $name -d root,size=256MiB --target node1; done
incus storage volume attach remote data web data /data; incus start web
incus exec -T web -- sh -c 'head -c 200000000 /dev/urandom >/data/big; echo one >/data/a; sync -f /data/a'
rbd bench --io-type write --io-pattern rand --io-total 20K incus/custom_default_raw.block >/dev/null
"""
COLD = """set -e; exec </dev/null
incus profile create small
incus profile set small limits.memory=200MiB user.note=profile
incus storage volume create remote attic size=64MiB
incus create -q box cold -p default -p small -c user.note=own -d root,size=256MiB --target node3
incus storage volume attach remote attic cold attic /attic
incus start cold
incus exec -T cold -- sh -c 'head -c 1000000 /dev/urandom >/root/a; head -c 1000000 /dev/urandom >/attic/a'
incus exec -T cold -- sh -c 'sync -f /root/a; sync -f /attic/a; sha256sum /root/a /attic/a' >/var/tmp/cold.sums
incus stop --force cold
incus snapshot create cold first
incus storage volume snapshot create remote attic first
"""
RELEASES = """mkdir site site.new
echo 'version 1.0' >site/VERSION
echo 'version 2.0' >site.new/VERSION
touch -t 202001020304 site/VERSION site.new/VERSION
head -c 9000000 /dev/urandom >big
"""
OBJECTS = """
s3 = of("app")
s3.create_bucket(Bucket="photos")
s3.put_object(Bucket="photos", Key="raw", Body=os.urandom(1_000_000))
"""
FILE_SUMS = filled.MOUNTED + "find . -type f -exec sha256sum {} + | sort"
OBJECT_SUM = 'print(hashlib.sha256(of("app").get_object(Bucket="photos", Key="raw")["Body"].read()).hexdigest())'
OVERWRITE = """import rados, sys
with rados.Rados(conffile="/etc/ceph/ceph.conf") as ceph, ceph.open_ioctx(sys.argv[1]) as pool:
    (name,) = [one.key for one in pool.list_objects() if one.key.endswith(sys.argv[2])]
    pool.write(name, b"changed behind the metadata", 1000)
"""


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    """The hosts start from the bare image, so the first backup must install all that it needs."""
    topology = write_topology(directory := tmp_path_factory.mktemp("repository"), SECTIONS)
    for lab in running_lab(f"repo{os.getpid()}", "--image=bare", topology=topology):
        (nas := Nas(lab, directory)).run("bootstrap", "--yes")
        assert lab.there("node1", "command -v restic").returncode
        lab.ssh("node1", "sh -s default box box", given=IMAGE)
        lab.ssh("node1", GUESTS)
        with nas.serving():
            yield nas


def back_up(nas, *options, name="home"):
    return nas.run("backup", f"--out={nas.url(name)}", *options)


def in_web(nas, command):
    return nas.lab.ssh("node1", f"incus exec -T web -- sh -c '{command}; sync -f /data'")


def wait_for_upload(nas, name, size):
    wait_for("the upload", lambda: nas.size(name) > size, 400)


@pytest.fixture(scope="module")
def first(nas):
    """The report of a backup that was killed and repeated, and all the bytes that were uploaded for it."""
    with nas.counting() as counted:
        with nas.started("backup", f"--out={nas.url('home')}", "--limit=64Mbit"):
            wait_for_upload(nas, "home", 150e6)
        assert nas.run("repository list", nas.url("home"))["backups"] == []
        return back_up(nas), counted()[0]


def test_a_killed_backup_does_not_count_and_is_resumed(first):
    report, uploaded = first
    check(json.dumps(report), "meshctl/backup/1")
    assert (report["complete"], report["guests"]) == (True, ["cephfs:shared", "data", "idle", "raw", "web"])
    assert uploaded < 200e6 + 5 * 17e6  # restic has up to five packs under way.


def test_another_destination_costs_no_further_read(nas, first):
    back_up(nas, "--only=raw", name="other")
    assert back_up(nas, "--only=raw", "--only=idle")["read"] == 0
    assert nas.lab.ssh("node1", "rbd snap ls incus/custom_default_raw.block").count("zombie_meshctl") == 2


def test_a_file_of_an_earlier_date_costs_little(nas, first, tmp_path):
    (earlier,) = check(json.dumps(nas.run("repository list", nas.url("home"), "web")), "meshctl/repository-list/1")[
        "backups"
    ]
    in_web(nas, "echo two >/data/a")
    assert back_up(nas, "--only=web")["guests"] == ["data", "web"]
    with nas.counting() as counted:
        nas.run("extract", nas.url("home"), "web", "/data/a", f"--at={earlier['at']}", f"--out={tmp_path}/old")
        assert counted()[1] < 50e6
    nas.run("extract", f"restic:{nas.path('home')}", "web", "/data/a", f"--out={tmp_path}/new")
    assert [(tmp_path / name).read_text() for name in ("old", "new")] == ["one\n", "two\n"]


def test_a_killed_rollback_leaves_the_guest_running_and_is_resumed(nas, first):
    before = in_web(nas, "sha256sum /data/a /data/big; echo three >/data/a")
    with (
        nas.serving("restic", 8003, "--bwlimit=8M"),
        nas.started("restore-backup", nas.url("home", 8003), "--only=web", "--roll-back", "--yes"),
    ):
        until(nas.lab, "node1", "rbd image-meta get incus/meshctl-restoring_custom_default_data meshctl.restored", 300)
    assert in_web(nas, "cat /data/a") == "three\n"
    with nas.counting() as counted:
        nas.run("restore-backup", nas.url("home"), "--only=web", "--roll-back", "--yes")
        assert counted()[1] < 150e6
    nas.lab.ssh("node1", "incus start web && incus delete web-old && incus storage volume delete remote data-old")
    assert in_web(nas, "sha256sum /data/a /data/big") == before


def test_the_manual_gets_a_disk_back_with_restic_alone(nas, first, tmp_path):
    (recipe,) = re.findall(
        r"(?s)```sh\n(export RESTIC_REPOSITORY.*?)```", (ROOT / "docs/reference/repositories.md").read_text()
    )
    recipe = recipe.replace("/mnt/nas/home", str(nas.path("home"))).replace("KEY", f"{nas.directory}/key")
    subprocess.run(
        ["sh", "-ec", recipe.replace("container_web", "custom_default_raw.block")],
        cwd=tmp_path,
        check=True,
        timeout=300,
    )
    original = nas.lab.ssh("node1", "rbd export --no-progress incus/custom_default_raw.block - | sha256sum")
    assert hashlib.sha256((tmp_path / "disk.raw").read_bytes()).hexdigest() == original.split()[0]


def test_damage_costs_only_its_guests_and_is_healed(nas, first):
    with max(nas.path("home").glob("data/*/*"), key=lambda file: file.stat().st_size).open("r+b") as pack:
        pack.write(b"rotten")
    code, text = nas.failure("backup", f"--verify={nas.url('home')}")
    assert (code, re.findall(r"(\w+) \(20", text)) == (4, ["data", "web"]), text
    assert "data is unchanged" in nas.failure("restore-backup", nas.url("home"), "--only=web", "--roll-back")[1]
    nas.lab.ssh("node1", "incus delete idle")
    nas.run("restore-backup", nas.url("home"), "--only=idle")
    nas.lab.ssh("node1", "incus start idle && incus exec -T idle -- sh -c true && incus stop -f idle")
    assert check(json.dumps(nas.run("repository repair", nas.url("home"))), "meshctl/repository-repair/1")["lacking"]
    assert back_up(nas)["size"] < 20e6
    nas.run("repository repair", nas.url("home"), "--forget", "--yes")
    assert nas.run("backup", f"--verify={nas.url('home')}")["complete"]


def test_a_wrong_key_and_an_unusable_destination_are_explained(nas, first, tmp_path):
    write_key(tmp_path)
    key = tmp_path / "key"
    assert "cannot decrypt the password" in nas.failure("restore-backup", nas.url("home"), f"--age-identity={key}")[1]
    assert "connection refused" in nas.failure("backup", f"--out={nas.url('home', 8009)}")[1]
    assert "no external storage is mounted" in nas.failure("backup", "--out=restic:/mnt/nas/home")[1]


def test_a_full_directory_on_one_host_keeps_its_earlier_backup(nas, tmp_path):
    nas.lab.ssh("node1", "apt-get -qy install fuse2fs </dev/null")  # The lab's hosts cannot mount a USB disk.
    mount = "fuse2fs /var/tmp/usb /mnt"
    nas.lab.ssh("node1", f"truncate -s 80M /var/tmp/usb && mkfs.ext2 -q /var/tmp/usb && {mount} >/dev/null 2>&1")
    assert nas.run("backup", "--out=restic:/mnt/usb", "--only=idle", "--only=raw")["complete"]
    assert "Free some space" in nas.failure("backup", "--out=restic:/mnt/usb", "--only=web")[1]
    listed = nas.run("extract", "restic:/mnt/usb", "idle", "/bin", "--list")
    assert "busybox" in [one["name"] for one in check(json.dumps(listed), "meshctl/extract-list/1")["entries"]]
    nas.lab.ssh("node1", "umount /mnt")


def operator_of(nas):
    return Operator(nas.lab.name, age_identity=nas.directory / "key")


def back_up_and_compare(nas, url, *names):
    """Save these guests as a scheduled run with `check: 100` does, and return the operation and its problems."""
    topology, operator = load(Path(nas.lab.topology)), operator_of(nas)
    envelope = Envelope(operator.state(topology).seal)
    backup = BackupToRepository(access_for(url, None), envelope, Selection(list(names)), check=100)
    report = asyncio.run(run_job(Job("backup", topology, operator, backup)))[0]
    problems = [problem.what for one in report.results for problem in one.problems]
    assert sorted(backup.saved) == sorted(names), problems
    return backup, problems


def test_the_comparison_finds_a_change_that_was_skipped(nas):
    """The backup's base is swapped for a later snapshot, as if Ceph had not reported a write."""
    image, access = "incus/custom_default_raw.block", access_for(nas.url("skipped"), None)
    back_up(nas, "--only=raw", name="skipped")
    nas.lab.ssh("node1", f"rbd bench --io-type write --io-total 8K {image} && rbd snap create {image}@later")
    later = json.loads(nas.lab.ssh("node1", f"rbd snap ls --format=json {image}"))[-1]["id"]

    async def swap_base():
        async with open_repository(operator_of(nas), load(Path(nas.lab.topology)), access) as (worker, inventory):
            source = (saved := inventory.tagged("source")[0]).value("source")
            await worker.restic(
                "tag", f"--remove=source={source}", f"--add=source={source.rpartition('.')[0]}.{later}", saved.id
            )

    asyncio.run(swap_base())
    backup, (problem,) = back_up_and_compare(nas, nas.url("skipped"), "raw")
    assert "lack changes" in problem
    assert backup.upload.read > 0
    nas.lab.ssh("node1", f"rbd snap rm {image}@later")


def shared_checksums(nas):
    return nas.lab.ssh("node1", FILE_SUMS), nas.lab.ssh("node1", "python3 -", given=filled.S3 + OBJECT_SUM)


def test_swapped_directories_and_changes_behind_the_metadata_are_saved(nas, tmp_path):
    lab, url, names = nas.lab, nas.url("files"), ("cephfs:shared", "s3:photos")
    filled.run(lab, "true", RELEASES, OBJECTS)
    assert back_up_and_compare(nas, url, *names)[1] == []
    lab.ssh("node1", filled.MOUNTED + "mv site spare; mv site.new site; mv spare site.new")
    assert back_up_and_compare(nas, url, *names)[1] == []
    nas.run("extract", f"restic:{nas.path('files')}", "cephfs:shared", "/site/VERSION", f"--out={tmp_path}/version")
    assert (tmp_path / "version").read_text() == "version 2.0\n"

    before = shared_checksums(nas)
    lab.ssh("node1", "python3 - cephfs.shared.data .00000001", given=OVERWRITE)  # Only `big` has a second object.
    lab.ssh("node1", "python3 - default.rgw.buckets.data _raw", given=OVERWRITE)
    expected = shared_checksums(nas)
    assert set(expected).isdisjoint(before)
    _, (problem,) = back_up_and_compare(nas, url, *names)
    assert re.search("earlier backups of .*shared.*photos.* lack changes", problem), problem

    filled.run(lab, "true", "rm -r ./*", 'of("app").delete_object(Bucket="photos", Key="raw")')
    nas.run("restore-backup", url, "--only=cephfs:shared", "--only=s3:photos")
    assert shared_checksums(nas) == expected


def test_a_repository_can_be_on_s3(nas, tmp_path, monkeypatch):
    printing = "(s3 := of('app')).create_bucket(Bucket='backups')\n"
    printing += "print(*s3._request_signer._credentials.get_frozen_credentials()[:2])"
    (tmp_path / "ca").write_text(nas.lab.ssh("node1", "cat /etc/ssl/meshctl/ca.crt"))
    values = [*nas.lab.ssh("node1", "python3 -", given=filled.S3 + printing).split(), str(tmp_path / "ca")]
    for name, value in zip(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "RESTIC_CACERT"), values, strict=True):
        monkeypatch.setenv(name, value)
    nas.run("backup", "--out", url := "restic:s3:https://node2:7480/backups/home", "--only=idle")
    nas.run("extract", url, "idle", "/bin/busybox", f"--out={tmp_path}/a")
    assert (tmp_path / "a").stat().st_size == int(nas.lab.ssh("node1", "stat -Lc %s /bin/busybox"))


def describe_cold(lab):
    """Return the settings and the snapshots of the container and of its volume."""
    instance = json.loads(lab.ssh("node1", "incus query /1.0/instances/cold"))
    found = [instance[key] for key in ("architecture", "created_at", "profiles", "expanded_devices")]
    found.append({key: value for key, value in instance["expanded_config"].items() if not key.startswith("volatile.")})
    for path in ("instances/cold", "storage-pools/remote/volumes/custom/attic"):
        (snapshot,) = json.loads(lab.ssh("node1", f"incus query '/1.0/{path}/snapshots?recursion=1'"))
        found.append({key: snapshot.get(key) for key in ("name", "created_at", "config", "devices")})
    return found


def test_a_stopped_guest_of_a_lost_host_is_saved_with_its_snapshots(nas):
    lab, url = nas.lab, nas.url("lost")
    lab.ssh("node1", COLD)
    expected = describe_cold(lab)
    with without_power(lab, "node3"):
        until(lab, "node1", "incus cluster list -f csv | grep -E '^node3,.*(OFFLINE|EVACUATED)'", 200)
        done = lab.call("-ojson", *nas.words("backup", f"--out={url}", "--only=cold"))
        assert json.loads(done.stdout)["guests"] == ["attic", "cold"], done
        assert lab.ssh("node1", "incus list cold -f csv -c sL") == "ERROR,node3\n"
    until(lab, "node1", "incus cluster list -f csv | grep '^node3,.*ONLINE'", 400)
    lab.ssh("node1", "incus delete cold && incus storage volume delete remote attic")
    nas.run("restore-backup", url, "--only=cold")
    assert describe_cold(lab) == expected
    lab.ssh("node1", "incus start cold && incus exec -T cold -- sh -c 'sha256sum -c' </var/tmp/cold.sums")
    lab.ssh("node1", "incus delete --force cold && incus storage volume delete remote attic")
    wait_until_healthy(lab, 300)


def scheduled_destinations(nas):
    """Write the credentials, and return the topology's section."""
    directory = nas.directory
    common = f"window: {window(0)}, exclude: [web], without: [cephfs, s3], check: 100, keep: 1"
    (directory / "known_hosts").write_bytes(subprocess.check_output(nas.inside("ssh-keyscan", nas.address)))
    (directory / "login").write_text("RESTIC_REST_USERNAME=me\nexport RESTIC_REST_PASSWORD='p@ss/word'\n")
    pem = (directory / "id").read_text().replace("\n", "\\n")
    (directory / "rclone.conf").write_text(f"[nas]\ntype = sftp\nhost = {nas.address}\nuser = me\nkey_pem = {pem}\n")
    return f"""backups:
  sftp: {{to: "restic:sftp:me@{nas.address}:/sftp", ssh_key: id, known_hosts: known_hosts, {common}}}
  rclone: {{to: "restic:rclone:nas:rclone", rclone_config: rclone.conf, known_hosts: known_hosts, {common}}}
  safe: {{to: "{nas.url("safe", 8001)}", secret: login, append_only: true, {common}}}
"""


def test_the_hosts_write_to_several_destinations_and_the_owner_prunes_the_append_only_one(nas):
    lab, safe, own = nas.lab, nas.url("safe", 8001), f"restic:{nas.path('safe')}"
    subprocess.check_call(["ssh-keygen", "-qN", "", "-t", "ed25519", "-f", nas.directory / "id"])
    with (
        nas.serving("sftp", 22, f"--authorized-keys={nas.directory}/id.pub"),
        nas.serving("restic", 8001, "--append-only", "--user=me", "--pass=p@ss/word"),
    ):
        Path(lab.topology).write_text(Path(lab.topology).read_text() + scheduled_destinations(nas))
        nas.run("bootstrap", "--yes")
        lab.ssh("node2", "systemctl start meshctl-timers")
        until(lab, "node2", "[ $(ceph config-key dump meshctl/timers/ | grep -c 'over.....rue') = 3 ]", 200)
        assert [one["issue"] for one in nas.run("doctor", "--timeout=60")["notes"]].count("not-in-backup") == 3
        state = json.dumps({"guests": {"idle": time.time() - 3 * 86400, "raw": time.time()}, "unfinished": True})
        lab.ssh("node1", f"ceph config-key set meshctl/backups/{key_of(safe)} -i -", given=state)
        shown = nas.failure("status", "--timeout=60")[1]
        assert ("backup-outdated" in shown, "from the last 2 days of idle " in shown) == (True, True), shown
        assert "append_only: true" in nas.failure("backup", f"--out={safe}", "--keep=1")[1]
        nas.run("status", "--timeout=60")
    report = nas.run("repository prune", own, "--keep=1", "--keep-within=0", "--yes")
    pruned = check(json.dumps(report), "meshctl/repository-prune/1")
    assert pruned["deleted"] == {"idle": 1, "raw": 1}
    assert all(
        nas.run("backup", f"--verify=restic:{nas.path(name)}")["complete"] for name in ("safe", "sftp", "rclone")
    )


def test_neither_a_lost_host_nor_a_deleted_guest_costs_the_others_their_backup(nas, tmp_path):
    lab, expected = nas.lab, in_web(nas, "sha256sum /data/big").split()[0]
    without = ("--without=images", "--without=cephfs", "--without=s3")
    with nas.started("backup", f"--out={nas.url('loss')}", "--limit=16Mbit", *without) as backup:
        until(lab, "node1", "pgrep -f '[d]isk=custom_default_data'", 200)
        lab.ssh("node1", "incus storage volume delete remote raw")
        lab.ssh("node1", "incus stop --force web && ! rbd showmapped | grep container_web")
        back_up(nas, "--only=idle", name="other")  # The cluster lock is free.
        assert nas.failure("backup", f"--out={nas.url('loss')}")[0] == 5
        lab.ssh("node1", "pgrep -x restic")
        lab.ok("lab", "power-off", lab.topology, "node1")
        report = json.loads(backup.communicate(timeout=900)[0])
    assert (backup.returncode, report["guests"]) == (0, ["data", "idle", "web"]), report
    assert any("raw was deleted" in note for note in report["notes"])
    nas.run("extract", f"restic:{nas.path('loss')}", "data", "big", f"--out={tmp_path}/big")
    assert hashlib.sha256((tmp_path / "big").read_bytes()).hexdigest() == expected
