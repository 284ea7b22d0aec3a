"""One host backs up to restic's own rest-server and to OpenSSH, and restores what it has saved there.

The first test saves a volume with 5 GiB of random data, and $GIB chooses another size. The cluster keeps one copy, so
that the machine needs space for the data only twice.
"""

import asyncio
import json
import os
import random
import shutil
import threading
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from meshctl.lab import running
from meshctl.topology import load
from tests.lab.backup.servers import LOGIN, USER, USER_ID, Servers
from tests.lab.backup.single_host import write_single_host
from tests.lab.conftest import Lab
from tests.lab.guests import IMAGE, until, wait_for
from tests.lab.nas import REST, Nas
from tests.life.topologies import window

pytestmark = [pytest.mark.lab, pytest.mark.long]

GIB = int(os.environ.get("GIB", "5"))
SIZE = GIB << 30
CHANGED = SIZE // 100
DISK_SIZE = SIZE + SIZE // 5 + (4 << 30)
"""The size of the OSD, which must stay below Ceph's `nearfull` ratio."""
LARGE_IMAGE = "custom_default_large.block"
LARGE_DISK = Path(__file__).with_name("large_disk.py").read_text()
APPEND_ONLY = 8001
SEED, ROUNDS, KEPT = os.environ.get("SEED", "1"), 8, 5
DISKS = [f"disk{number}" for number in range(4)]
ONLY_DISKS = [f"--only={name}" for name in DISKS]
DISK_CHANGES = Path(__file__).with_name("disk_changes.py").read_text()
WEB = """set -e; exec </dev/null
incus storage volume create remote data size=400MiB
incus create -q box web -d root,size=256MiB
incus storage volume attach remote data web data /data
incus start web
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
    directory = tmp_path_factory.mktemp("servers")
    free, needed = shutil.disk_usage(directory).free >> 30, (DISK_SIZE + SIZE >> 30) + 5
    assert free >= needed, f"the test needs {needed} GiB, but {free} GiB are free; set $GIB to a smaller size"
    lab = Lab(f"servers{os.getpid()}", write_single_host(directory))
    nas, topology = Nas(lab, directory), Path(lab.topology)
    try:
        asyncio.run(running.up(load(topology), name=lab.name, disk_size=DISK_SIZE))
        (servers := Servers(directory, nas.address, tuple(nas.inside()))).install()
        topology.write_text(topology.read_text() + destinations(nas))
        with servers.rest_server(REST, "--no-auth"), servers.append_only_server(APPEND_ONLY), servers.sshd(22):
            nas.run("bootstrap", "--yes")
            yield nas
    finally:
        lab.ok("lab", "down", lab.topology)
        shutil.rmtree(directory)  # pytest would keep the large repository.


def on_image(lab, *words):
    done = lab.there("node1", "python3 -", LARGE_IMAGE, *map(str, words), given=LARGE_DISK, timeout=3600)
    assert not done.returncode, done.stderr
    return done.stdout


def delete_large_volume(lab):
    lab.ssh("node1", f"rbd snap purge --no-progress incus/{LARGE_IMAGE} && incus storage volume delete remote large")


def worker_memory(lab):
    """Return the resident bytes of the backup's worker and of restic."""
    listed = lab.ssh("node1", "ps -eo rss=,args= | grep -E '^ *[0-9]+ (restic |/usr/bin/python3 -IB )' | cut -c-20")
    return sum(int(word) for line in listed.splitlines() for word in line.split()[:1]) << 10


@contextmanager
def measured(nas, what):
    """Print how long the block takes, the bytes on the wire, and the most memory seen on the host."""
    ended, memory, began = threading.Event(), [0], time.monotonic()

    def sample():
        while not ended.wait(10):
            memory.append(worker_memory(nas.lab))

    (sampler := threading.Thread(target=sample)).start()
    try:
        with nas.counting() as counted:
            yield counted
            seconds, (received, sent) = time.monotonic() - began, counted()
    finally:
        ended.set()
        sampler.join()
    figures = f"{received / 1e6:.1f} MB up, {sent / 1e6:.1f} MB down, {max(memory) >> 20} MiB of memory"
    print(f"{what}: {seconds:.0f} s, {figures}, load {os.getloadavg()[1]:.1f}", flush=True)


def test_a_large_volume_is_saved_changed_and_restored(nas):
    """This test comes first, because it backs up the whole cluster and counts the bytes."""
    lab, url = nas.lab, nas.url("large")
    lab.ssh("node1", "incus storage volume create remote large --type block size=32MiB")
    lab.there("node1", f"rbd unmap incus/{LARGE_IMAGE}")
    # The lab's images have larger objects than real ones.
    lab.ssh("node1", f"rbd rm --no-progress incus/{LARGE_IMAGE} && rbd create -s {GIB}G incus/{LARGE_IMAGE}")
    expected = on_image(lab, "write", SIZE, 1).splitlines()
    with measured(nas, "the first backup") as counted:
        first = nas.run("backup", f"--out={url}")["read"], counted()[0]
    changes = on_image(lab, "write", CHANGED, 2).splitlines()
    with measured(nas, "the backup of 1 % of changes") as counted:
        second = nas.run("backup", f"--out={url}")["read"], counted()[0]
    delete_large_volume(lab)
    with measured(nas, "the restore"):
        nas.run("restore-backup", url)
    restored = dict(map(str.split, on_image(lab, "read").splitlines()))
    delete_large_volume(lab)
    assert (len(restored), restored == dict(map(str.split, expected + changes))) == (SIZE >> 22, True)
    assert first == pytest.approx((SIZE, SIZE), rel=0.05), "the bytes that were read and uploaded"
    assert second == pytest.approx((CHANGED, CHANGED), rel=0.1), "the bytes that were read and uploaded"


@pytest.fixture(scope="module")
def web(nas):
    """Start a container with a volume."""
    nas.lab.ssh("node1", "sh -s default box box", given=IMAGE)
    nas.lab.ssh("node1", WEB)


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


@pytest.mark.usefixtures("web")
def test_the_append_only_rest_server_resumes_and_is_pruned_by_root(nas):
    url, directory = append_only_url(nas), f"restic:{nas.path(LOGIN)}"
    overwrite_web(nas, 150)
    with nas.started("backup", f"--out={url}", "--only=web", "--limit=64Mbit"):
        wait_for("the upload", lambda: any(pack.stat().st_size > 15e6 for pack in packs(nas, LOGIN)), 400)
    until(nas.lab, "node1", "! pgrep -x restic", 200)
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


@pytest.mark.usefixtures("web")
def test_sftp_restores_an_earlier_and_the_last_backup(nas):
    url, earlier = sftp_url(nas), overwrite_web(nas)
    assert nas.run("backup", f"--out={url}")["complete"]
    (first,) = nas.run("repository list", f"restic:{nas.path('sftp')}")["backups"]
    last = overwrite_web(nas)
    back_up_web(nas, url)
    assert restore_web(nas, url) == last
    assert restore_web(nas, url, f"--at={first['at']}") == earlier


@pytest.mark.usefixtures("web")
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


@pytest.mark.usefixtures("web")
def test_a_vanished_repository_is_replaced_on_request_and_gets_a_new_password(nas):
    url, expected = nas.url("replaced"), overwrite_web(nas)
    back_up_web(nas, url)
    nas.path("replaced").rename(nas.path("away"))
    back_up_web(nas, url, "--new-repository")
    (first,) = nas.run("repository list", f"restic:{nas.path('replaced')}")["backups"]
    (old_key,) = nas.path("replaced").glob("keys/*")
    overwrite_web(nas)
    back_up_web(nas, url, "--new-password")
    assert not old_key.exists()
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
