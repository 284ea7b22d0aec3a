"""`python -m tests.kernel`: test a cluster in which one host runs Debian's kernel. A run resumes the previous one."""

import argparse
import shutil
import subprocess
import sys
import time
import traceback
from pathlib import Path

from tests.kernel import building, fencing, hardware, power, replacing, restoring, stalling
from tests.kernel.cluster import lab_in, resumed_cluster
from tests.lab.conftest import ROOT
from tests.life.daemons import NoAnswerError
from tests.vagrant.results import Results

STAGES = {
    stage.__name__: stage
    for stage in (
        *(building.bootstrap, building.guests, restoring.backup),
        *(fencing.cut, fencing.pause, fencing.without_healing),
        *(hardware.partition_label, hardware.apparmor, hardware.clock, hardware.time_server, hardware.vlan),
        *(stalling.stall, power.shutdown, power.panic, power.hang),
        *(hardware.encrypted_osd, replacing.moved_disk, replacing.running_machine),
    )
}


def parse_arguments(words):
    parser = argparse.ArgumentParser(prog="python -m tests.kernel", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=list(STAGES), help="run these stages, and keep the lab")
    parser.add_argument("--folder", type=Path, default=ROOT / "build/kernel", help="results (default %(default)s)")
    parser.add_argument("--list", action="store_true", help="print the stages and their results")
    parser.add_argument("--destroy", action="store_true", help="remove the lab and the results")
    return parser.parse_args(words)


def run_stage(cluster, results, name):
    """Run one stage, record its result, and return whether it has passed."""
    print(f"{time.strftime('%H:%M:%S')} {name}: {STAGES[name].__doc__.splitlines()[0]}", flush=True)
    began = time.monotonic()
    try:
        found, passed = STAGES[name](cluster), True
    except (AssertionError, NoAnswerError, subprocess.SubprocessError) as error:
        traceback.print_exc()
        found, passed = str(error).partition("\n")[0], False
    results.add(name, ok=passed, seconds=time.monotonic() - began, found=found)
    return passed


def main(words):
    given = parse_arguments(words)
    folder = given.folder.resolve()
    folder.mkdir(parents=True, exist_ok=True)
    results, lab = Results(folder / "results.jsonl"), lab_in(folder)
    if given.list:
        print(*(f"{name}: {stage.__doc__.splitlines()[0]}" for name, stage in STAGES.items()), sep="\n", end="\n\n")
        print(results.table(list(STAGES)))
        return 0
    if given.destroy:
        lab.ok("lab", "down", lab.topology)
        shutil.rmtree(folder)
        return 0
    wanted, passed = given.only or [name for name in STAGES if not results.done(name)], True
    if wanted:
        with resumed_cluster(lab, folder) as cluster:
            passed = all(run_stage(cluster, results, name) for name in wanted)
    print(results.table(list(STAGES)))
    if passed and not given.only:
        lab.ok("lab", "down", lab.topology)
        (folder / "results.jsonl").replace(folder / "passed.jsonl")  # The next run starts from the beginning.
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
