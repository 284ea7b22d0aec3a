"""Measure bootstrap in alternating runs, and print the ratios: `make bench`, as root.

Each part compares the present source with the last release.
"""

import contextlib
import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.released.source import source_of

LAST_RELEASE, LAST_RELEASE_COMMIT = "0.5.0", "7e5f186d"
RUNS = int(os.environ.get("BENCH_RUNS", "5"))

fresh_lab = contextlib.contextmanager(running_lab)


def busy():
    """Return the seconds for which all cores of the machine have worked."""
    user, nice, system, _, _, hard, soft = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + hard + soft) / os.sysconf("SC_CLK_TCK")


def timed(source, *arguments, lab="bench"):
    """Run the meshctl in a source directory. Return its JSON report, with its wall time and the machine's CPU time."""
    command = [sys.executable, "-m", "meshctl", f"--lab={lab}", "--output", "json", *map(str, arguments)]
    began, before = time.monotonic(), busy()
    done = subprocess.run(command, cwd=source, capture_output=True, text=True, timeout=900, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(command)} exited with {done.returncode}:\n{done.stderr}\n{done.stdout}")
    return json.loads(done.stdout) | {"wall": time.monotonic() - began, "cpu": busy() - before}


def alternating(measure, *variants):
    """Measure each variant in every round, and reverse their order from round to round."""
    results = {variant: [] for variant in variants}
    for number in range(RUNS):
        for variant in reversed(variants) if number % 2 else variants:
            results[variant].append(measure(*variant))
            print(*variant, results[variant][-1], file=sys.stderr, flush=True)
    return results.values()


def first_bootstrap(source, topology, *lab_options):
    with fresh_lab("bench", *lab_options):
        first = timed(source, "bootstrap", topology, "--yes")
    slowest = sorted(first["steps"], key=lambda step: -step["seconds"])[:12]
    print(*(f"{step['id']} {step['seconds']:.0f} s" for step in slowest), sep=", ", file=sys.stderr)
    return first["wall"], first["cpu"]


def without_changes(source, lab, topology):
    again, status = timed(source, "bootstrap", topology, "--yes", lab=lab), timed(source, "status", topology, lab=lab)
    if again["changed"]:
        sys.exit(f"a repeated bootstrap by {source} changed something")
    return again["wall"], status["wall"]


def last_release(beside):
    """Return the source directory of the last release, after compiling it and the present source."""
    directory = beside.with_name(LAST_RELEASE)
    if directory.exists():
        return directory
    directory.mkdir()
    for source in (ROOT, source_of(LAST_RELEASE_COMMIT, directory)):
        subprocess.run([sys.executable, "-m", "compileall", "-q", "meshctl", "roles"], cwd=source, check=True)
    return directory


def compared(now, then, figures):
    return [
        row(f"{name} / {LAST_RELEASE}", [run[index] for run in now], [run[index] for run in then])
        for index, name in enumerate(figures)
    ]


def installed(containers):
    now, then = alternating(first_bootstrap, (ROOT, containers), (last_release(containers), containers))
    return compared(now, then, ["first bootstrap", "first bootstrap, CPU of all hosts"])


def idle(containers):
    variants = (ROOT, "bench", containers), (last_release(containers), "bench-released", containers)
    with fresh_lab("bench"), fresh_lab("bench-released"):
        for source, lab, topology in variants:
            timed(source, "bootstrap", topology, "--yes", lab=lab)
        now, then = alternating(without_changes, *variants)
    return compared(now, then, ["nothing to do", "`status`"])


def bare(containers):
    text = containers.read_text() + "packages: {extra: [qemu-utils, qemu-block-extra]}\n"  # for the lab's `rbd map`
    topology = containers.with_name("bare.yaml")
    topology.write_text(text)
    now, then = alternating(
        first_bootstrap, *((one, topology, "--image=bare") for one in (ROOT, last_release(topology)))
    )
    return compared(now, then, ["first bootstrap of bare hosts", "first bootstrap of bare hosts, CPU of all hosts"])


def row(name, measured, reference):
    """Return a table row. A ratio is taken within each round, because the machine's speed drifts between rounds."""
    ratios = [one / other for one, other in zip(measured, reference, strict=True)]
    median = statistics.median(ratios)
    seconds = f"{statistics.median(measured):.1f} / {statistics.median(reference):.1f}"
    return f"| {name} | **{median:.2f}** | {min(ratios):.2f} to {max(ratios):.2f} | {seconds} |"


def table(rows):
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    head = f"{RUNS} rounds on {os.cpu_count()} cores with {memory:.0f} GiB of memory:"
    return "\n".join([head, "", "| ratio | median | range | median seconds |", "|---|---|---|---|", *rows])


PARTS = {"idle": idle, "installed": installed, "bare": bare}


def main(parts):
    if not set(parts) <= PARTS.keys():
        sys.exit(f"BENCH must be one of: {', '.join(PARTS)}")
    with TemporaryDirectory() as directory:
        containers = Path(directory, "containers.yaml")
        containers.write_text((ROOT / TRIANGLE).read_text() + "\nincus_series: 7.0\nincus: {virtual_machines: false}\n")
        for part in parts:
            print(table(PARTS[part](containers)))


if __name__ == "__main__":
    main(sys.argv[1:] or PARTS)
