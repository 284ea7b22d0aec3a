"""Read an image with `ceph.local_reads` and without, in turns, and compare the speed and the bytes on the cables.

python -m tests.bench.local_reads [ROUNDS]
"""

import itertools
import re
import statistics
import sys

from tests.bench.host_loss import container_cluster, topology_text
from tests.lab.steps import apply

MIB_READ = 2048
WRITE = "rbd bench --io-type write --io-threads 4 --rbd_cache=false"
READ = f"rbd --id incus bench --io-type read --io-size 4M --io-total {MIB_READ}M --io-threads 4 --io-pattern rand"


def fill(lab):
    """A copy does not serve the object that its placement group wrote last, so other objects are written afterwards."""
    lab.ssh("node1", f"rbd create --size 256M incus/read && {WRITE} --io-size 4M --io-total 256M incus/read")
    lab.ssh("node1", f"rbd create --size 4G incus/later && {WRITE} --io-pattern rand --io-total 2M incus/later")


def mib_received(lab):
    return sum(map(int, lab.ssh("node1", "cat /sys/class/net/eth[12]/statistics/rx_bytes").split())) / 2**20


def read(lab, *, local):
    """Return the MiB/s, and the share of the data that came over the cables. The client is configured as QEMU is."""
    apply(lab, topology_text(local_reads=local))
    before = mib_received(lab)
    output = lab.ssh("node1", f"{READ} --rbd_cache=false incus/read")
    per_second = float(re.findall(r"ops/sec: +([\d.]+)", output)[-1])
    return 4 * per_second, (mib_received(lab) - before) / MIB_READ


def measure(lab, rounds):
    results = {False: [], True: []}
    for _, local in itertools.product(range(rounds), results):
        results[local].append(read(lab, local=local))
        print("local {}: {:.0f} MiB/s, {:.1%} on the cables".format(local, *results[local][-1]), flush=True)
    ratios = [ours / stock for (stock, _), (ours, _) in zip(*results.values(), strict=True)]
    print(f"large reads: {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}), ", end="")
    print(f"at most {max(share for _, share in results[True]):.1%} on the cables")


if __name__ == "__main__":
    with container_cluster("localreads") as made:
        fill(made)
        measure(made, int(sys.argv[1]) if sys.argv[1:] else 5)
