"""Measure the observer and backups with fifty running containers, and compare a backup with restic alone.

BENCH_RUNS=5 python -m tests.bench.fifty_guests [GIB [MEASUREMENT…]]
"""

import statistics
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.lab.hosts.cgroups import host_cgroup, processes
from tests.bench.bench import alternating
from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, wait_for
from tests.lab.nas import Nas, write_topology

GUESTS = {"node1": 20, "node2": 15, "node3": 15}
HALF_COMPRESSIBLE = """import os, sys
with open(sys.argv[1], "wb") as file:
    for _ in range(int(sys.argv[2]) >> 17): file.write(os.urandom(1 << 16) + bytes(1 << 16))
    file.flush(); os.fsync(file)
"""
PLAIN = """set -eo pipefail; export RESTIC_REPOSITORY=$1 RESTIC_PASSWORD=plain; restic -q init
for image in $(rbd ls incus | grep -E '^(container|custom)_'); do
    rbd export --no-progress incus/$image - </dev/null | restic -q backup --stdin --stdin-filename $image
done
"""


def compare(what, ours, theirs):
    times = list(alternating(lambda measure: measure(), (ours,), (theirs,)))
    ratios = [one / other for one, other in zip(*times, strict=True)]
    medians = " against ".join(f"{statistics.median(one):.1f} s" for one in times)
    print(f"{what}: {medians}, ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


def seconds(function, *arguments, **options):
    began = time.monotonic()
    function(*arguments, **options)
    return time.monotonic() - began


def fill(lab, size):
    lab.ssh("node1", "incus storage set remote volume.size=64MiB")  # Otherwise `rbd export` would read mostly zeros.
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    for host, count in GUESTS.items():
        lab.ssh(host, f"seq {count} | xargs -P2 -I@ incus launch -q box {host}-@ --target {host}")
    for name, guest, used in (("large", "node1-1", size * 10 // 11), ("small", "node1-2", size // 11)):
        volume, path = f"remote {name}", f"/var/lib/incus/storage-pools/remote/custom/default_{name}"
        lab.ssh("node1", f"incus storage volume create {volume} size={used * 5 // 4 >> 20}MiB")
        lab.ssh("node1", f"incus storage volume attach {volume} {guest} {name} /data && echo hello >{path}/hello")
        assert not lab.there("node1", f"python3 - {path}/data {used}", given=HALF_COMPRESSIBLE, timeout=3600).returncode


@dataclass
class Bench:
    nas: Nas
    size: int

    def back_up(self, name, *options):
        return self.nas.run("backup", f"--out={self.nas.url(name)}", *options)

    def observer(self):
        usage = host_cgroup(self.nas.lab.name, "node1") / "payload/meshctl.slice/meshctl-observer.service/cpu.stat"
        before = int(usage.read_text().split()[1])
        time.sleep(130)  # The probe of writes restarts after this time.
        print(f"observer with twenty guests: {(int(usage.read_text().split()[1]) - before) / 130e6:.2%} of a core")

    def first(self):
        def plain():
            url = self.nas.url(f"plain{time.time_ns()}").removeprefix("restic:")
            assert not self.nas.lab.there("node1", "bash -s", url, given=PLAIN, timeout=3600).returncode

        compare("first backup / plain", lambda: seconds(self.back_up, f"first{time.time_ns()}"), lambda: seconds(plain))

    def resumed(self):
        with self.nas.counting() as counted:
            self.back_up("home")
            whole = counted()[0]
            with self.nas.started("backup", f"--out={self.nas.url('second')}"):
                wait_for("80 %", lambda: counted()[0] > 1.8 * whole, 3600)
            self.back_up("second")
            print(f"killed at 80 % and repeated: {counted()[0] / whole - 1:.3f} times the {whole} bytes of one backup")

    def eighth(self):
        for _ in range(7 - len(self.nas.run("repository list", self.nas.url("home"))["backups"])):
            self.back_up("home")
        self.back_up("second")
        with self.nas.counting() as counted:
            read = self.back_up("home")["read"]
            print(f"eighth backup: read {read / self.size:.3%}, uploaded {counted()[0] / self.nas.size('home'):.3%}")

    def memory(self):
        small, large = (self.peak_memory(name) for name in ("small", "large"))
        print(f"peak memory at ten times the data: {large >> 10} MiB against {small >> 10} MiB, {large / small:.2f}")

    def peak_memory(self, volume):
        peak = 0
        with self.nas.started(
            "backup", f"--out={self.nas.url(f'{volume}{time.time_ns()}')}", f"--only={volume}"
        ) as run:
            while run.poll() is None:
                peak = max(peak, *(sum(self.kibibytes(host)) for host in GUESTS))
                time.sleep(0.3)  # This is the interval between two samples.
            assert run.returncode == 0
        return peak

    def kibibytes(self, host):
        for pid in processes(host_cgroup(self.nas.lab.name, host) / "payload/user.slice"):
            with suppress(OSError, IndexError):  # The process has ended.
                yield int(Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0])

    def reading(self):
        nas, url = self.nas, self.nas.url("home")
        self.back_up("alone", "--only=node1-2")
        nas.lab.ssh("node1", "incus delete -f node1-2 && incus storage volume delete remote small")
        nas.lab.ssh("node1", "rm -r /var/cache/meshctl-backup")
        with nas.counting() as counted:
            took = seconds(nas.run, "extract", url, "node1-1", "/data/hello", f"--out={nas.directory}/hello")
            assert (nas.directory / "hello").read_text() == "hello\n"
            print(f"one small file: {counted()[1] / 1e6:.1f} MB in {took:.0f} s")
        with nas.counting() as counted:
            nas.run("restore-backup", url, "--only=node1-2")
            print(f"one guest: {counted()[1] / nas.size('alone'):.2f} times its {nas.size('alone')} stored bytes")


def main(gibibytes="2", *names):
    size = int(gibibytes) << 30
    with TemporaryDirectory() as directory:
        topology = write_topology(Path(directory))
        for lab in running_lab("fifty", topology=topology):
            (nas := Nas(lab, Path(directory))).run("bootstrap", "--yes")
            fill(lab, size)
            bench = Bench(nas, size)
            with nas.serving():
                for name in names or ("observer", "resumed", "eighth", "memory", "first", "reading"):
                    getattr(bench, name)()


if __name__ == "__main__":
    main(*sys.argv[1:])
