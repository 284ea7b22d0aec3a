"""Lose a host with Ceph's own timers and with meshctl's, in turns, and compare what guests feel.

python -m tests.bench.host_loss [ROUNDS]
"""

import itertools
import json
import statistics
import sys
import time
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.certify.host_loss import OBSERVED
from tests.bench.bench import fresh_lab
from tests.lab import stalls
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.steps import NODES, TRIANGLE_TEXT, apply, others, without_power

SETTLE = 20
"""The seconds after which a read lease of the previous length has ended."""


def topology_text(**ceph):
    return f"{TRIANGLE_TEXT}ceph: {json.dumps(ceph)}\nincus: {{virtual_machines: false}}\n"


@contextmanager
def container_cluster(name):
    """Yield a bootstrapped lab of the triangle that runs no virtual machines, and remove it afterwards."""
    with TemporaryDirectory() as directory:
        topology = Path(directory, "triangle.yaml")
        topology.write_text(topology_text())
        with fresh_lab(name, topology=str(topology)) as lab:
            lab.bootstrap()
            yield lab


def configure(lab, *, fast):
    apply(lab, topology_text(fast_failover=fast))
    time.sleep(SETTLE)


def lose(lab, failure, node, *, fast):
    """Return the stall, and the time until the host's container writes again. Only a power loss measures that."""
    survivors, heals = others(node), failure is without_power
    with stalls.writing(lab, NODES if heals else survivors):
        macs = [one.mac for one in stalls.reports(lab, node, "1")]
        with failure(lab, node):
            began = time.monotonic()
            restart = [stalls.seconds_until_restart(lab, node, mac, began) for mac in macs]
            time.sleep(max(0, began + OBSERVED - time.monotonic()))
            stall = stalls.stall_so_far(lab, survivors)
        if failure is stalls.silent_cables and not fast:
            lab.ssh(node, "systemctl restart incus")  # Nothing else closes its dead connections to the other hosts.
        wait_until_healthy(lab, 600)
        stall = max(stall, stalls.stall_so_far(lab, survivors)) if failure is stalls.reboot else stall
    lab.ssh("node1", f"for kind in healing failover; do ceph config-key rm meshctl/$kind/{node}; done")
    return stall, restart


def measure(lab, rounds):
    results = defaultdict(lambda: {False: [], True: []})
    for number, fast in itertools.product(range(rounds), (False, True)):
        configure(lab, fast=fast)
        for index, failure in enumerate(stalls.FAILURES):
            node = NODES[(number + index) % len(NODES)]
            stall, restart = lose(lab, failure, node, fast=fast)
            print(f"{failure.__name__} of {node}, fast {fast}: stall {stall:.1f} s, restart {restart}", flush=True)
            results[f"longest write, {failure.__name__}"][fast].append(stall)
            results["restart"][fast] += restart
    for what, seconds in results.items():
        ours, stock = (statistics.median(seconds[fast]) for fast in (True, False))
        print(f"{what}: {ours:.1f} s ({min(seconds[True]):.1f} to {max(seconds[True]):.1f}) / {stock:.1f} s", end="")
        print(f" = {ours / stock:.2f}")


if __name__ == "__main__":
    with container_cluster("hostloss") as made:
        stalls.create_image(made)
        measure(made, int(sys.argv[1]) if sys.argv[1:] else 5)
