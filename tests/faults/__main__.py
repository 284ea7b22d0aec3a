"""Take one cluster through the table of faults. A later run continues with the cells that have not passed."""

import argparse
import fnmatch
import json
import sys
import time
from dataclasses import dataclass

from tests.faults import disks, steps
from tests.faults.table import CELLS
from tests.lab.conftest import ROOT
from tests.life.cluster import Memory
from tests.life.life import Life

RESULTS = ROOT / "build/faults.json"


def read_results():
    return json.loads(RESULTS.read_text()) if RESULTS.exists() else {}


def run_cell(cluster, cell):
    """Inject the fault on the host of the guest `web`, and describe the longest pause of any guest."""
    disks.forget_bypasses(cluster)
    since = time.time()
    cell(cluster, cluster.locations()["web"])
    steps.wait_until_healthy(cluster)
    cluster.checker.check_guests(may_restart=cluster.may_restart)
    cluster.may_restart = set()
    return steps.describe_pause(cluster, cluster.guests, since)


@dataclass(frozen=True)
class Table(Life):
    """A life that goes on after a failed cell, if a bootstrap makes the cluster healthy again."""

    keep: bool = False

    def _create_memory(self):
        """Let `lab up` see `monitoring`, so that the hosts can install its packages later."""
        memory = super()._create_memory()
        Memory(memory.topology | steps.SERVICES).write_topology(self.lab)
        return memory

    def _live(self, cluster):
        cluster.memory.write_topology(self.lab)
        super()._live(cluster)

    def recover(self, cluster):
        cluster.apply_topology()
        cluster.checker.check_guests(may_restart=set(cluster.guests))

    def run_events(self, cluster):
        for name, cell in self.events:
            self.say(name)
            try:
                result = f"passed; the longest pause was {run_cell(cluster, cell)}"
            except AssertionError as error:
                result = f"failed: {error}"
            self.say(f"  {name} {result}")
            RESULTS.write_text(json.dumps(read_results() | {name: result}, indent=1))
            if result.startswith("failed"):
                cluster.lab.ssh(cluster.hosts[0], "ceph osd rm-noup $(ceph osd ls)")
                self.recover(cluster)
        if self.keep:
            sys.exit(show_results([name for name, _ in self.events]))


def show_results(names):
    results = {name: read_results().get(name, "not run") for name in names}
    for name, result in results.items():
        print(f"{name:40}{result.splitlines()[0]}")
    return any(result.startswith("failed") for result in results.values())


def main():
    parser = argparse.ArgumentParser(prog="make test-faults FAULTS=…", description=__doc__)
    parser.add_argument("cells", nargs="*", default=["*"], help="patterns such as incus/* or */hung")
    parser.add_argument("--list", action="store_true", help="show the cells and their results")
    parser.add_argument("--again", action="store_true", help="also run the cells that have passed")
    parser.add_argument("--keep", action="store_true", help="leave the lab up")
    parser.add_argument("--resume", action="store_true", help="use the lab that was left up")
    arguments = parser.parse_args()
    if unknown := [pattern for pattern in arguments.cells if not fnmatch.filter(CELLS, pattern)]:
        parser.error(f"no cell matches {unknown[0]}")
    names = list(dict.fromkeys(name for pattern in arguments.cells for name in fnmatch.filter(CELLS, pattern)))
    due = [name for name in names if arguments.again or not read_results().get(name, "").startswith("passed")]
    if due and not arguments.list:
        cells = [(name, CELLS[name]) for name in due]
        table = Table("faults", ROOT / "build/faults", "triangle", 0, cells, all_features=False, keep=arguments.keep)
        table.run(keep=arguments.keep, resume=arguments.resume)
    sys.exit(show_results(names))


main()
