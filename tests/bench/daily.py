"""Compare the daily commands with the plain commands of Incus, Ceph and restic, as root in one lab.

python -m tests.bench.daily [PART…]

Each part first gives the cluster the guests that it needs, so the parts can run in any order. With BENCH_LAB=NAME, the
benchmark uses that lab if it runs, and leaves it running. The plain commands include their SSH login.
"""

import json
import os
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from meshctl.operations.forecast import forecast
from tests.bench.bench import alternating, fresh_lab, row, table
from tests.bench.fifty_guests import PLAIN, seconds
from tests.lab.conftest import ROOT, Lab
from tests.lab.failing import inside
from tests.lab.guests import IMAGE, instances, launch_containers
from tests.lab.nas import Nas, write_topology
from tests.lab.steps import NODES

USUAL_GUESTS, USUAL_BACKUPS, CROWD = 3, 1, 300
STOPPED_WITH_NIC = 200
"""The number of stopped instances that get a NIC. Each takes one of the 253 addresses of the default network."""
SMALL_VOLUMES = "volume.size=64MiB"
"""The size of the guests' disks, without which `rbd export` would read mostly zeros."""
OVERVIEW = "ceph status && incus cluster list && incus list --columns=nsL"
FILE = "/sbin/init"


@dataclass(frozen=True)
class Bench:
    """The lab with its NAS."""

    nas: Nas

    @property
    def lab(self):
        return self.nas.lab

    def meshctl(self, command, *arguments):
        """Return the seconds of a meshctl command, which must succeed."""
        return seconds(self.lab.ok, *self.nas.words(command, *arguments))

    def plain(self, script):
        """Return the seconds of a shell script on the first host, which must succeed."""
        return seconds(self.lab.ssh, "node1", "bash -s", given=f"set -e; {{ {script}\n}} </dev/null >/dev/null")

    def apply(self, entries):
        """Make these the only entries of `incus.instances`, and return the seconds of the bootstrap."""
        file = Path(self.lab.topology)
        others = [line for line in file.read_text().splitlines() if not line.startswith("incus:")]
        file.write_text("\n".join([*others, f"incus: {json.dumps({'instances': entries})}", ""]))
        return self.meshctl("bootstrap", "--yes")

    def populate(self, running, stopped=0):
        """Give the cluster this many running containers with a snapshot each, and empty stopped ones."""
        self.plain(f"incus storage set remote {SMALL_VOLUMES}")
        launch = "incus launch -q obedient @ --target $HOSTNAME && incus snapshot create @"
        self._keep_exactly("guest", running, launch)
        create = "incus create -q --empty @ --storage local --target $HOSTNAME"
        self._keep_exactly("spare", min(stopped, STOPPED_WITH_NIC), create)
        self._keep_exactly("unconnected", stopped - STOPPED_WITH_NIC, f"{create} --no-profiles")

    def _keep_exactly(self, prefix, count, create):
        present = {name for name in instances(self.lab) if name.startswith(prefix)}
        wanted = [f"{prefix}{number}" for number in range(count)]
        self._for_each("node1", present.difference(wanted), "incus delete --force @")
        for index, host in enumerate(NODES):
            self._for_each(host, [name for name in wanted[index :: len(NODES)] if name not in present], create)

    def _for_each(self, host, names, command):
        self.lab.ssh(host, f"xargs -r -P3 -I@ bash -c '{command}'", given="\n".join(names))


def edit_with_meshctl(bench):
    """Return the seconds for adding, changing and removing one container."""
    added = bench.apply({"web": {"image": "box"}})
    changed = bench.apply({"web": {"image": "box", "config": {"user.note": "edited"}}})
    removed = bench.apply({}) + bench.meshctl("instance delete", "web", "--yes=web")
    return added, changed, removed


def edit_with_incus(bench):
    commands = "incus launch -q box web", "incus config set web user.note=edited", "incus delete --force web"
    return tuple(map(bench.plain, commands))


def with_default_volumes(bench):
    """Give the pool its default size for volumes, and let Incus unpack a second image with that size."""
    bench.populate(USUAL_GUESTS)
    bench.lab.ssh("node1", "incus image info box >/dev/null || sh -s default box box", given=IMAGE)
    bench.plain("incus storage unset remote volume.size && incus create -q box web && incus delete web")


def edits(bench):
    with_default_volumes(bench)
    ours, theirs = alternating(lambda edit: edit(bench), (edit_with_meshctl,), (edit_with_incus,))
    names = "add a guest / `incus launch`", "change a guest / `incus config set`", "remove a guest / `incus delete`"
    return [row(name, [run[index] for run in ours], [run[index] for run in theirs]) for index, name in enumerate(names)]


def small_disk(bench):
    def add(size):
        took = bench.apply({"web": {"image": "box", "disks": {"root": size} if size else {}}})
        bench.plain("incus delete --force web")
        return took

    with_default_volumes(bench)
    result = row("add a guest with / without `root: 2GiB`", *alternating(add, ("2GiB",), ("",)))
    bench.apply({})
    return [result]


def forecast_reboot(bench):
    """Return the seconds for connecting and forecasting. The command itself would go on to reboot the hosts."""
    began = time.monotonic()
    moves = inside(bench.lab, lambda cluster: forecast(cluster, cluster.topology.nodes, cluster.topology.nodes))
    if not moves:
        sys.exit("the forecast has failed")
    return time.monotonic() - began


def crowd(bench):
    """Measure the commands with their default timeouts. `status` and `doctor` fail if a check is too late."""
    running = 10 * USUAL_GUESTS
    bench.populate(running, CROWD - running)
    measures = {
        "`status`": partial(bench.meshctl, "status"),
        "`doctor`": partial(bench.meshctl, "doctor"),
        "forecast of `reboot`": partial(forecast_reboot, bench),
        "overview": partial(bench.plain, OVERVIEW),
    }
    times = dict(zip(measures, alternating(lambda name: measures[name](), *zip(measures)), strict=True))
    overview = times.pop("overview")
    return [row(f"{CROWD} instances: {name} / overview", runs, overview) for name, runs in times.items()]


def inspections(bench):
    """Yield the name and both times of each command that only reads."""
    for command in ("bootstrap", "plan", "verify"):
        yield f"`{command}` / overview", bench.meshctl(command), bench.plain(OVERVIEW)
    for command in ("status", "doctor", "metrics"):
        yield f"`{command}` / overview", bench.meshctl(command, "--timeout=60"), bench.plain(OVERVIEW)
    yield "`why` / `journalctl`", bench.meshctl("why"), bench.plain("journalctl --since=-24h")
    yield (
        "`access --list` / `incus config trust list`",
        bench.meshctl("access", "--list"),
        bench.plain("incus config trust list"),
    )
    yield (
        "`certs list` / `openssl x509`",
        bench.meshctl("certs list"),
        bench.plain("openssl x509 -noout -enddate -in /var/lib/incus/cluster.crt"),
    )


def maintenance(bench):
    """Yield the name and both times of each command that stops, deletes or moves guests."""
    yield (
        "`instance restart` / `incus restart`",
        bench.meshctl("instance restart", "guest0", "--yes"),
        bench.plain("incus restart guest0"),
    )
    bench.plain("incus launch -q obedient first && incus launch -q obedient second")
    yield (
        "`instance delete` / `incus delete`",
        bench.meshctl("instance delete", "first", "--yes=first"),
        bench.plain("incus delete --force second"),
    )
    commands = "evacuate", "restore"
    ours = [bench.meshctl(command, "node3", "--yes") for command in commands]
    theirs = [bench.plain(f"incus cluster {command} --force node3") for command in commands]
    for command, own, plain in zip(commands, ours, theirs, strict=True):
        yield f"`{command}` / `incus cluster {command}`", own, plain


def backups(bench, count):
    """Yield the name and both times of each command for a repository that ends up with `count` more backups."""
    stamp = time.time_ns()
    ours, theirs = bench.nas.url(f"ours{stamp}"), bench.nas.url(f"plain{stamp}").removeprefix("restic:")
    restic = f"RESTIC_PASSWORD=plain restic --repo {theirs}"
    first, again = (f"set -- {theirs}; {script}" for script in (PLAIN, PLAIN.replace("; restic -q init", "")))
    yield "first `backup` / `rbd export` into restic", bench.meshctl("backup", f"--out={ours}"), bench.plain(first)
    for _ in range(count - 1):
        bench.meshctl("backup", f"--out={ours}", "--only=guest0")
    yield "next `backup` / `rbd export` into restic", bench.meshctl("backup", f"--out={ours}"), bench.plain(again)
    yield (
        "`repository list` / `restic snapshots`",
        bench.meshctl("repository list", ours),
        bench.plain(f"{restic} snapshots"),
    )
    dump = f"{restic} dump --path /container_guest0 latest /container_guest0 >/tmp/disk"
    yield (
        "`extract` / `restic dump` and `debugfs`",
        bench.meshctl("extract", ours, "guest0", FILE, f"--out={bench.nas.directory}/extracted{stamp}"),
        bench.plain(f"{dump} && debugfs -R 'cat /rootfs{FILE}' /tmp/disk | grep PWR && rm /tmp/disk"),
    )


def each_once(bench, factor):
    """Time each command once, with `factor` times the usual guests, snapshots and backups."""
    guests, rows = factor * USUAL_GUESTS, []
    bench.populate(guests)
    with bench.nas.serving():
        for timings in (inspections(bench), backups(bench, factor * USUAL_BACKUPS), maintenance(bench)):
            for name, ours, theirs in timings:
                rows.append(row(f"{guests} guests, once: {name}", [ours], [theirs]))
                print(rows[-1], file=sys.stderr, flush=True)
    return rows


PARTS = {
    "edits": edits,
    "small-disk": small_disk,
    "usual": partial(each_once, factor=1),
    "tenfold": partial(each_once, factor=10),
    "crowd": crowd,
}


@contextmanager
def cluster():
    """Yield the benchmark for a cluster that has the guests' image."""
    kept = os.environ.get("BENCH_LAB")
    directory = ROOT / "build/bench-daily"
    directory.mkdir(parents=True, exist_ok=True)
    topology = str(directory / "my.yaml") if kept and (directory / "my.yaml").exists() else write_topology(directory)
    with kept_lab(kept, topology) if kept else fresh_lab("daily", topology=topology) as lab:
        bench = Bench(Nas(lab, directory))
        bench.apply({})
        launch_containers(lab)
        yield bench


@contextmanager
def kept_lab(name, topology):
    lab = Lab(name, topology)
    lab.ok("lab", "up", topology, timeout=900)
    yield lab


def main(parts):
    if not set(parts) <= PARTS.keys():
        sys.exit(f"PART must be one of: {', '.join(PARTS)}")
    subprocess.run([sys.executable, "-m", "compileall", "-q", "meshctl", "roles"], cwd=ROOT, check=True)  # as pip does
    with cluster() as bench:
        print(table([line for part in parts for line in PARTS[part](bench)]))


if __name__ == "__main__":
    main(sys.argv[1:] or PARTS)
