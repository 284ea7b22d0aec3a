"""Lose a host with twenty containers, and measure when the first and the last of them run again.

python -m tests.bench.twenty_guests [ROUNDS]

After each loss, the same containers are started at once by `incus start`, which shows what the machine can do at best.
"""

import statistics
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from tests.bench.host_loss import container_cluster
from tests.lab.guests import launch_containers, runs, until
from tests.lab.steps import others, without_power

LOST = "node3"
NAMES = [f"guest{number}" for number in range(20)]
PLAIN = "plain concurrent starts"


def for_all(lab, command, at_once=20):
    lab.ssh("node1", f"xargs -P{at_once} -I@ incus {command}", given="\n".join(NAMES))


def first_and_last(lab, hosts):
    """Return the seconds from now until the first and the last container run on one of the hosts."""
    began, times = time.monotonic(), {}
    while waiting := set(NAMES) - times.keys():
        now = time.monotonic() - began
        assert now < 400, f"these do not run: {sorted(waiting)}"
        times |= {name: now for name in waiting if any(runs(lab, host, name) for host in hosts)}
        time.sleep(0.2)
    return min(times.values()), max(times.values())


def start_plainly(lab):
    with ThreadPoolExecutor() as pool:
        starting = pool.submit(for_all, lab, "start @")
        times = first_and_last(lab, [LOST])
        starting.result()
    return times


def lose_host(lab):
    """Return the times of the takeover. Afterwards the host is in service, and has the stopped containers again."""
    with without_power(lab, LOST):
        times = first_and_last(lab, others(LOST))
        until(lab, "node1", f"ceph config-key get meshctl/healing/{LOST} | grep -F '\"starting\": []'", 120)
    for_all(lab, "stop --force @", at_once=1)
    until(lab, LOST, "grep -q watching /run/meshctl-healing/state || ! sleep 2", 400)
    lab.ssh("node1", f"for kind in healing failover; do ceph config-key rm meshctl/$kind/{LOST}; done")
    for_all(lab, f"move -q @ --target {LOST}", at_once=4)
    return times


def measure(lab, rounds):
    results = defaultdict(list)
    for _ in range(rounds):
        for what, step in ((PLAIN, start_plainly), ("healing", lose_host)):
            results[what].append(step(lab))
            print("{}: first after {:.1f} s, last after {:.1f} s".format(what, *results[what][-1]), flush=True)
    spans = {name: [last - first for first, last in times] for name, times in results.items()}
    for name, times in results.items():
        first, last = map(statistics.median, zip(*times, strict=True))
        print(f"{name}, medians: first {first:.1f} s, last {last:.1f} s, span {statistics.median(spans[name]):.1f} s")


def main(rounds):
    with container_cluster("twenty") as lab:
        launch_containers(lab)
        for_all(lab, f"create -q obedient @ --target {LOST}", at_once=2)
        measure(lab, rounds)


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 5)
