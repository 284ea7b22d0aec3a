"""One cluster backs up to restic's own rest-server and to OpenSSH, and restores what it has saved there."""

import asyncio
import json
import os
import random
import re
import subprocess
from pathlib import Path

import pytest

from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.to_repository import BackupToRepository
from meshctl.backup.repository.access import access_for
from meshctl.backup.repository.keys import KEYS
from meshctl.backup.selection import Selection
from meshctl.operations.job import Job, run_job
from meshctl.operations.operator import Operator
from meshctl.topology import load
from tests.lab import filled
from tests.lab.backup.servers import LOGIN, USER, USER_ID, Servers
from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, until, wait_for
from tests.lab.nas import REST, Nas, write_topology
from tests.lab.steps import NODES, without_power
from tests.life.topologies import window

pytestmark = [pytest.mark.lab, pytest.mark.long]

APPEND_ONLY = 8001
SEED, ROUNDS, KEPT = os.environ.get("SEED", "1"), 8, 5
DISKS = [f"disk{number}" for number in range(4)]
ONLY_DISKS = [f"--only={name}" for name in DISKS]
DISK_CHANGES = Path(__file__).with_name("disk_changes.py").read_text()
SECTIONS = "ceph: {filesystems: {shared: {}}, gateway: {tls: true, users: [app]}}\n"
WEB = """set -e; exec </dev/null
incus storage volume create remote data size=400MiB
incus create -q box web -d root,size=256MiB --target node1
incus storage volume attach remote data web data /data
incus start web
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


def append_only_url(nas):
    return f"restic:rest:https://{nas.address}:{APPEND_ONLY}/{LOGIN}"


def sftp_url(nas):
    return f"restic:sftp:{USER}@{nas.address}:/srv/sftp"


def destinations(nas):
    """Return the topology's section. Its windows do not open during the tests."""
    login = "secret: login, ca_certificate: settings/tls.pem"
    return f"""backups:
  safe: {{to: "{append_only_url(nas)}", {login}, append_only: true, window: {window(12)}}}
  sftp: {{to: "{sftp_url(nas)}", ssh_key: id, known_hosts: known_hosts, window: {window(12)}}}
"""


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    topology = write_topology(directory := tmp_path_factory.mktemp("servers"), SECTIONS)
    for lab in running_lab(f"servers{os.getpid()}", topology=topology):
        nas = Nas(lab, directory)
        (servers := Servers(directory, nas.address, tuple(nas.inside()))).install()
        Path(topology).write_text(Path(topology).read_text() + destinations(nas))
        with servers.rest_server(REST, "--no-auth"), servers.append_only_server(APPEND_ONLY), servers.sshd(22):
            nas.run("bootstrap", "--yes")
            lab.ssh("node1", "sh -s default box box", given=IMAGE)
            lab.ssh("node1", WEB)
            yield nas


def overwrite_web(nas, megabytes=20):
    """Write new data to both disks of the container, and return the checksums."""
    nas.lab.ssh("node1", "incus list -f csv -c ns | grep -qx web,RUNNING || incus start web")
    writes = f"head -c {megabytes}000000 /dev/urandom >/data/a && head -c 1000000 /dev/urandom >/root/a"
    sums = "sync -f /data/a && sync -f /root/a && sha256sum /data/a /root/a"
    return nas.lab.ssh("node1", f"incus exec -T web -- sh -c '{writes} && {sums}'")


def restore_web(nas, url, *options):
    """Delete the container and its volume, restore them, and return the checksums."""
    nas.lab.ssh("node1", "incus delete --force web && incus storage volume delete remote data")
    nas.run("restore-backup", url, "--only=web", *options)
    return nas.lab.ssh("node1", "incus start web && incus exec -T web -- sh -c 'sha256sum /data/a /root/a'")


def back_up_web(nas, url, *options):
    report = nas.run("backup", f"--out={url}", "--only=web", *options)
    assert (report["complete"], report["guests"]) == (True, ["data", "web"]), report
    return report


def packs(nas, name):
    """Return the packs of a repository, without the temporary files of uploads."""
    return nas.path(name).glob("data/*/" + "?" * 64)


def test_the_append_only_rest_server_resumes_and_is_pruned_by_root(nas):
    url, directory = append_only_url(nas), f"restic:{nas.path(LOGIN)}"
    overwrite_web(nas, 150)
    with nas.started("backup", f"--out={url}", "--only=web", "--limit=64Mbit"):
        wait_for("the upload", lambda: any(pack.stat().st_size > 15e6 for pack in packs(nas, LOGIN)), 400)
    for node in NODES:
        until(nas.lab, node, "! pgrep -x restic", 200)
    assert "uploaded again" not in str(back_up_web(nas, url)["notes"])
    (first,) = nas.run("repository list", directory)["backups"]
    overwrite_web(nas)
    back_up_web(nas, url)
    pruned = nas.run("repository prune", directory, "--forget=web", "--forget=data", f"--at={first['at']}", "--yes")
    assert pruned["deleted"] == {"data": 1, "web": 1}
    assert {file.stat().st_uid for file in nas.path(LOGIN).rglob("*")} == {USER_ID}
    expected = overwrite_web(nas)
    back_up_web(nas, url)
    assert restore_web(nas, url) == expected


def test_sftp_restores_an_earlier_and_the_last_backup(nas):
    url, earlier = sftp_url(nas), overwrite_web(nas)
    assert nas.run("backup", f"--out={url}")["complete"]
    (first,) = nas.run("repository list", f"restic:{nas.path('sftp')}")["backups"]
    last = overwrite_web(nas)
    back_up_web(nas, url)
    assert restore_web(nas, url) == last
    assert restore_web(nas, url, f"--at={first['at']}") == earlier


def back_up_and_compare(nas, url):
    """Save the CephFS and the bucket as a scheduled run with `check: 100` does, and return the problems."""
    topology, operator = load(Path(nas.lab.topology)), Operator(nas.lab.name, age_identity=nas.directory / "key")
    selection = Selection(["cephfs:shared", "s3:photos"])
    backup = BackupToRepository(access_for(url, None), Envelope(operator.state(topology).seal), selection, check=100)
    report = asyncio.run(run_job(Job("backup", topology, operator, backup)))[0]
    problems = [problem.what for one in report.results for problem in one.problems]
    assert sorted(backup.saved) == ["cephfs:shared", "s3:photos"], problems
    return problems


def shared_checksums(nas):
    return nas.lab.ssh("node1", FILE_SUMS), nas.lab.ssh("node1", "python3 -", given=filled.S3 + OBJECT_SUM)


def test_swapped_directories_and_changes_behind_the_metadata_are_saved(nas, tmp_path):
    lab, url = nas.lab, nas.url("files")
    filled.run(lab, "true", RELEASES, OBJECTS)
    assert back_up_and_compare(nas, url) == []
    lab.ssh("node1", filled.MOUNTED + "mv site spare; mv site.new site; mv spare site.new")
    assert back_up_and_compare(nas, url) == []
    nas.run("extract", f"restic:{nas.path('files')}", "cephfs:shared", "/site/VERSION", f"--out={tmp_path}/version")
    assert (tmp_path / "version").read_text() == "version 2.0\n"

    before = shared_checksums(nas)
    lab.ssh("node1", "python3 - cephfs.shared.data .00000001", given=OVERWRITE)  # Only `big` has a second object.
    lab.ssh("node1", "python3 - default.rgw.buckets.data _raw", given=OVERWRITE)
    expected = shared_checksums(nas)
    assert set(expected).isdisjoint(before)
    (problem,) = back_up_and_compare(nas, url)
    assert re.search("earlier backups of .*shared.*photos.* lack changes", problem), problem

    filled.run(lab, "true", "rm -r ./*", 'of("app").delete_object(Bucket="photos", Key="raw")')
    nas.run("restore-backup", url, "--only=cephfs:shared", "--only=s3:photos")
    assert shared_checksums(nas) == expected


def test_damage_fails_each_backup_until_it_is_repaired(nas):
    url, expected = nas.url("damaged"), overwrite_web(nas)
    nas.lab.ssh("node1", "incus stop --force web")  # Only data that stays as it is can be uploaded again.
    back_up_web(nas, url)
    (first,) = nas.run("repository list", f"restic:{nas.path('damaged')}")["backups"]
    with max(packs(nas, "damaged"), key=lambda file: file.stat().st_size).open("r+b") as pack:
        pack.seek(1_000_000)
        pack.write(b"rotten")
    for words in ([f"--verify={url}"], [f"--out={url}", "--only=web"]):
        code, text = nas.failure("backup", *words)
        assert (code, "may affect the backups of data" in text) == (4, True), text
    assert nas.run("repository repair", url)["lacking"]
    assert back_up_web(nas, url)["size"] < 10e6
    assert restore_web(nas, url, f"--at={first['at']}") == expected


def opens(directory, password):
    argv = ["restic", "--no-cache", "--no-lock", f"--repo={directory}", "cat", "config"]
    done = subprocess.run(argv, env=os.environ | {"RESTIC_PASSWORD": password}, capture_output=True, check=False)
    assert not done.returncode or b"wrong password" in done.stderr, done.stderr
    return not done.returncode


def test_a_vanished_repository_is_replaced_only_on_request_and_gets_a_new_password(nas):
    url, expected = nas.url("replaced"), overwrite_web(nas)
    back_up_web(nas, url)
    nas.path("replaced").rename(nas.path("away"))
    assert "the repository that this cluster wrote is gone" in nas.failure("backup", f"--out={url}", "--only=web")[1]
    back_up_web(nas, url, "--new-repository")
    (first,) = nas.run("repository list", f"restic:{nas.path('replaced')}")["backups"]
    stolen = json.loads(nas.lab.ssh("node1", f"ceph config-key get {KEYS}{access_for(url, None).key}"))["text"]
    assert opens(nas.path("replaced"), stolen)
    overwrite_web(nas)
    back_up_web(nas, url, "--new-password")
    assert not opens(nas.path("replaced"), stolen)
    assert restore_web(nas, url, f"--at={first['at']}") == expected


def change_disks(lab, seed, count):
    images = (f"custom_default_{name}.block" for name in DISKS)
    print(output := lab.ssh("node1", f"python3 - {seed} {count}", *images, given=DISK_CHANGES))
    return json.loads(output.splitlines()[-1])


def for_all_disks(lab, command):
    lab.ssh("node1", f"xargs -P4 -I@ sh -ec '{command}'", given="\n".join(DISKS))


def kill_a_backup(nas, written):
    """Kill a backup when it has written this many files."""

    def files():
        return {*nas.path("seeded").glob("data/*/*"), *nas.path("seeded").glob("snapshots/*")}

    before = files()
    with nas.started("backup", f"--out={nas.url('seeded')}", *ONLY_DISKS):
        wait_for("the upload", lambda: len(files() - before) >= written, 300)


def test_every_retained_backup_restores_to_its_checksum(nas):
    """The disks change at random, and some backups are killed. $SEED chooses the events."""
    lab, url, chance, checksums = nas.lab, nas.url("seeded"), random.Random(SEED), []  # noqa: S311  (it must repeat)
    image = "incus/custom_default_@.block"  # The lab's images have larger objects than real ones.
    for_all_disks(lab, f"incus storage volume create remote @ --type block size=24MiB; rbd unmap {image} || true")
    for_all_disks(lab, f"rbd rm --no-progress {image}; rbd create -s 24M {image}")
    for number in range(ROUNDS):
        if number % 3 == 1:
            change_disks(lab, f"{SEED}-killed-{number}", 10)
            kill_a_backup(nas, chance.randint(1, 4))
        checksums.append(change_disks(lab, f"{SEED}-{number}", 10 if number else 30))
        nas.run("backup", f"--out={url}", f"--keep={KEPT}", *ONLY_DISKS)
    backups = nas.run("repository list", url)["backups"][:KEPT]  # A recreated volume keeps older ones too.
    for backup, expected in zip(reversed(backups), checksums[-KEPT:], strict=True):
        for_all_disks(lab, f"rbd snap purge --no-progress {image}; incus storage volume delete remote @")
        nas.run("restore-backup", url, f"--at={backup['at']}", *ONLY_DISKS)
        assert change_disks(lab, 0, 0) == expected, f"the backup of {backup['at']} with the seed {SEED}"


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
