"""`status` of a cluster with 600 stopped instances and of an empty one, in turns: `make bench BENCH=status`."""

import time

from tests.bench.drain import compare
from tests.lab.conftest import running_lab

CREATE = "seq 200 | xargs -P 2 -I N incus create -q --empty {0}-N -s local --target {0}"


def fill(lab):
    for node in ("node1", "node2", "node3"):
        lab.ssh(node, CREATE.format(node))


def seconds(lab):
    began = time.monotonic()
    lab.ok("status", lab.topology, "--timeout=60")
    return time.monotonic() - began


def measure(full, empty):
    runs = [(seconds(full), seconds(empty)) for _ in range(11)][1:]
    compare("status: 600 instances, none", *zip(*runs, strict=True))


if __name__ == "__main__":
    for first in running_lab("status600"):
        first.bootstrap()
        fill(first)
        for second in running_lab("status0"):
            second.bootstrap()
            measure(first, second)
