"""A volume with 20 GiB of random data is backed up to restic's rest-server and restored. $GIB chooses another size.

The cluster has one host and one copy, so that the machine needs space for the data only twice.
"""

import asyncio
import os
import shutil
import threading
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from meshctl.lab import running
from meshctl.topology import load
from tests.lab.backup.servers import Servers
from tests.lab.conftest import Lab
from tests.lab.nas import REST, Nas, write_topology

pytestmark = [pytest.mark.lab, pytest.mark.long]

GIB = int(os.environ.get("GIB", "20"))
SIZE = GIB << 30
DISK_SIZE = SIZE + SIZE // 5 + (2 << 30)
"""The size of the OSD, which must stay below Ceph's `nearfull` ratio."""
IMAGE = "custom_default_large.block"
PROGRAM = Path(__file__).with_name("large_disk.py").read_text()
CHANGED = SIZE // 100
SECONDS = 3600


def write_single_host(directory):
    file = Path(write_topology(directory))
    topology = yaml.safe_load(file.read_text())
    del topology["nodes"]["node2"], topology["nodes"]["node3"], topology["cables"]
    file.write_text(yaml.safe_dump(topology))
    return file


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    directory = tmp_path_factory.mktemp("large")
    free, needed = shutil.disk_usage(directory).free >> 30, (DISK_SIZE + SIZE >> 30) + 5
    assert free >= needed, f"the test needs {needed} GiB, but {free} GiB are free; set $GIB to a smaller size"
    lab = Lab(f"large{os.getpid()}", str(write_single_host(directory)))
    try:
        asyncio.run(running.up(load(Path(lab.topology)), name=lab.name, disk_size=DISK_SIZE))
        (nas := Nas(lab, directory)).run("bootstrap", "--yes")
        (servers := Servers(directory, nas.address, tuple(nas.inside()))).install()
        with servers.rest_server(REST, "--no-auth"):
            yield nas
    finally:
        lab.ok("lab", "down", lab.topology)
        shutil.rmtree(directory)  # pytest would keep the repository.


def on_image(lab, *words):
    done = lab.there("node1", "python3 -", IMAGE, *map(str, words), given=PROGRAM, timeout=SECONDS)
    assert not done.returncode, done.stderr
    return done.stdout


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
    lab, url = nas.lab, nas.url("home")
    lab.ssh("node1", "incus storage volume create remote large --type block size=32MiB")
    lab.there("node1", f"rbd unmap incus/{IMAGE}")
    # The lab's images have larger objects than real ones.
    lab.ssh("node1", f"rbd rm --no-progress incus/{IMAGE} && rbd create -s {GIB}G incus/{IMAGE}")
    expected = on_image(lab, "write", SIZE, 1).splitlines()
    with measured(nas, "the first backup") as counted:
        first = nas.run("backup", f"--out={url}")["read"], counted()[0]
    changes = on_image(lab, "write", CHANGED, 2).splitlines()
    with measured(nas, "the backup of 1 % of changes") as counted:
        second = nas.run("backup", f"--out={url}")["read"], counted()[0]
    lab.ssh("node1", f"rbd snap purge --no-progress incus/{IMAGE} && incus storage volume delete remote large")
    with measured(nas, "the restore"):
        nas.run("restore-backup", url)
    restored = dict(map(str.split, on_image(lab, "read").splitlines()))
    assert (len(restored), restored == dict(map(str.split, expected + changes))) == (SIZE >> 22, True)
    assert first == pytest.approx((SIZE, SIZE), rel=0.05), "the bytes that were read and uploaded"
    assert second == pytest.approx((CHANGED, CHANGED), rel=0.1), "the bytes that were read and uploaded"
