"""Build a cluster of one on an emulated PC with Debian's stock packages. A run resumes the previous one."""

import argparse
import shutil
import signal
import subprocess
import sys
import time
import traceback
from pathlib import Path

from tests.stock import lan
from tests.stock.machine import ROOT, copy_disks
from tests.stock.stages import BRANCHES, STAGES
from tests.vagrant.results import Results

NAMES = list(STAGES)


def parse_arguments(words):
    parser = argparse.ArgumentParser(prog="python -m tests.stock", description=__doc__)
    parser.add_argument("--from", dest="first", choices=NAMES, help="repeat this stage and the later ones")
    parser.add_argument("--until", choices=NAMES, default=NAMES[-1], help="stop after this stage")
    parser.add_argument("--folder", type=Path, default=ROOT / "build/stock", help="disks and logs (%(default)s)")
    parser.add_argument("--list", action="store_true", help="print the stages and their results")
    return parser.parse_args(words)


def forget_stages(folder, results, first):
    """Delete the disks and results of a stage and the later ones, whose disks depend on it."""
    for name in reversed(NAMES[NAMES.index(first) :]):
        if results.done(name):
            results.add(name, ok=False, seconds=0, found=f"to be repeated after {first}")
        if (folder / name).exists():
            subprocess.run(["rm", "--recursive", "--one-file-system", folder / name], check=True)


def create_stage_folder(folder, name):
    """Create the stage's directory, with a copy of what the previous stage has left."""
    stage_folder = folder / name
    stage_folder.mkdir()
    if name == NAMES[0]:
        shutil.copyfile(Path(__file__).with_name("topology.yaml"), stage_folder / "meshctl.yaml")
    else:
        earlier = folder / [one for one in NAMES[: NAMES.index(name)] if one not in BRANCHES][-1]
        copy_disks(earlier, stage_folder)
        for file in ("key", "meshctl.yaml"):
            shutil.copy(earlier / file, stage_folder)
    return stage_folder


def run_stage(folder, results, name):
    """Run one stage, record its result, and return whether it has passed."""
    print(f"{time.strftime('%H:%M:%S')} {name}: {STAGES[name].__doc__.splitlines()[0]}", flush=True)
    began = time.monotonic()
    try:
        found, passed = STAGES[name](create_stage_folder(folder, name)), True
    except (AssertionError, subprocess.SubprocessError) as error:
        traceback.print_exc()
        found, passed = str(error).partition("\n")[0], False
    results.add(name, ok=passed, seconds=time.monotonic() - began, found=found)
    return passed


def main(words):
    given = parse_arguments(words)
    folder = given.folder.resolve()
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    results, passed = Results(folder / "results.jsonl"), True
    first = next((name for name in NAMES if name == given.first or not results.done(name)), None)
    if given.list:
        print(*(f"{name}: {stage.__doc__.splitlines()[0]}" for name, stage in STAGES.items()), sep="\n", end="\n\n")
    elif first:
        forget_stages(folder, results, first)
        wanted = NAMES[NAMES.index(first) : NAMES.index(given.until) + 1]
        with lan.connected(folder):
            passed = all(run_stage(folder, results, name) for name in wanted)
    print(results.table(NAMES))
    return 0 if passed else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Remove the LAN, as after Ctrl-C.
    sys.exit(main(sys.argv[1:]))
