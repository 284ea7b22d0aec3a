"""How fast an empty disk is; the program runs here on a file."""

import base64
import subprocess
import time
from dataclasses import replace

import pytest

from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.services.disks import DiskFacts, Speed, meaning, measure, read_disks, unmeasurable
from meshctl.services.disks.measuring import _PROGRAM, speed
from tests.fakes.disk_facts import told
from tests.unit.services.local_host import LocalHost

SIZE = 200 << 20
SSD = "writes 310.2\nmedian 3.1\np99 5.25\nsequential 412000000\n"


async def disk(said=None, **more):
    host = FakeHost().on("sh -s -- /dev/sdb", said or told("/dev/sdb", **more))
    return host, (await read_disks(host, ["/dev/sdb"], users=True))["/dev/sdb"]


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "disk"
    with path.open("wb") as made:
        made.truncate(SIZE)
    return path


def empty(path) -> bool:
    return path.read_bytes().count(0) == SIZE


def test_a_measured_disk_is_empty_again(file):
    done = subprocess.run(["perl", "-", str(file), "0.1"], input=_PROGRAM, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    found = speed(done.stdout.decode())
    assert found.writes > 0
    assert 0 < found.median <= found.p99
    assert found.sequential > 0
    assert empty(file)


def test_it_is_when_the_program_is_told_to_stop(file):
    argv, pipe = ["perl", "-", str(file), "60"], subprocess.PIPE
    with subprocess.Popen(argv, stdin=pipe, stdout=subprocess.DEVNULL, stderr=pipe) as run:
        run.stdin.write(_PROGRAM)
        run.stdin.close()
        while not file.stat().st_blocks and run.poll() is None:
            time.sleep(0.01)
        run.terminate()
        assert b"ended by SIGTERM" in run.stderr.read()
    assert empty(file)


async def test_what_is_asked_and_answered():
    host, seen = await disk()
    host.on("sh -c * measure /dev/sdb *", SSD)
    found = await measure(host, seen)
    assert found == Speed(310.2, 3.1, 5.25, 412e6)
    assert str(found) == "310 synchronous writes/s, 3.1 ms each (99th percentile: 5.2), 412 MB/s sequential"
    assert host.stdins == [_PROGRAM]
    assert "which the kernel refuses for anything in use" in host.ran[0]


async def test_a_disk_that_changed_meanwhile():
    host, seen = await disk()
    host.on("sh -c * measure /dev/sdb *", status=1, stderr="what is on /dev/sdb has changed since it was looked at")
    with pytest.raises(CommandError, match="has changed"):
        await measure(host, seen)


@pytest.mark.needs("wipefs")
async def test_what_was_formatted_meanwhile_is_left_alone(file):
    """Its first 4 KiB are still empty."""
    with file.open("r+b") as there:
        there.seek(32768)
        there.write(b"\x01CD001\x01")
    before = file.read_bytes()
    seen = DiskFacts(str(file), str(file), "block", head=base64.b64encode(bytes(4096)).decode())
    with pytest.raises(CommandError, match="isn't empty any more"):
        await measure(LocalHost(), seen)
    assert file.read_bytes() == before


@pytest.mark.parametrize(
    ("on_it", "why"),
    [
        ({}, ""),
        ({"signatures": ["ext4"]}, "signatures: ext4"),
        ({"head": b"data".ljust(4096, b"\0")}, "data in an unknown format"),
        ({"mountpoints": ["/"]}, "this host's operating system"),
        ({"ro": True}, "read-only"),
        ({"size": 0}, "a size of 0 bytes"),
    ],
)
async def test_only_empty_disks_are_written_to(on_it, why):
    _, seen = await disk(**on_it)
    assert unmeasurable(seen).startswith(why)
    assert bool(unmeasurable(seen)) == bool(why)


async def test_a_virtual_machines_empty_disk_is_left_alone():
    _, seen = await disk(told("/dev/sdb") + "\n@@ users /dev/sdb\nqemu-system-x86 4711\n")
    assert unmeasurable(seen) == "is in use by qemu-system-x86 (process 4711)"


async def test_what_the_figures_mean():
    _, ssd = await disk(rota=False)
    hdd, found = replace(ssd, rotational=True), Speed(310, 3.1, 5, 4e8)
    assert meaning(found, ssd).startswith("slow for Ceph: programs that wait for each write")
    assert "get at most 310 writes per second" in meaning(found, ssd)
    assert meaning(replace(found, writes=2000), ssd).startswith("usable for Ceph: ")
    assert meaning(replace(found, writes=20000), ssd) == "fit for Ceph"
    assert meaning(found, hdd).startswith("typical of a hard disk: ")
