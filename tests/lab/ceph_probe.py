"""Measure Ceph on a lab host, and print the result as JSON: `python3 ceph_probe.py loss|reads SECONDS`."""

import itertools
import json
import os
import sys
import threading
import time

import rados

POOL = "probe"
WRITES_IN_FLIGHT = 256


def command(ceph, prefix, **arguments):
    status, output, error = ceph.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    assert status == 0, error
    return json.loads(output or "null")


def loss(ceph, pool, seconds):
    """Return the seconds from a line of input until the monitors commit, and until all placement groups write."""
    ended = {}

    def commit():
        command(ceph, "config-key set", key="probe", val="1")
        ended["commit"] = time.monotonic()

    def write():
        for request in [pool.aio_write_full(f"write{number}", b"1") for number in range(32)]:
            request.wait_for_complete()
        ended["write"] = time.monotonic()

    write()
    ended.clear()
    print("ready", flush=True)
    input()
    began = time.monotonic()
    threads = [threading.Thread(target=action) for action in (commit, write)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(began + seconds - time.monotonic())
    return {name: round(end - began, 1) for name, end in ended.items()}


def reads(ceph, pool, seconds):
    """Return the longest read from the OSDs of node1 and node3, while another client writes to other objects."""
    (slow,) = command(ceph, "osd ls-tree", name="node2")
    names = [f"read{number}" for number in range(16)]
    names = [name for name in names if command(ceph, "osd map", pool=POOL, object=name)["acting_primary"] != slow]
    for request in [pool.aio_write_full(name, b"1") for name in names]:
        request.wait_for_complete()
    threading.Thread(target=write_forever).start()
    longest, end, turns = 0, time.monotonic() + seconds, itertools.cycle(names)
    while (began := time.monotonic()) < end:
        pool.read(next(turns))
        longest = max(longest, time.monotonic() - began)
        time.sleep(0.02)
    return round(longest, 2)


def write_forever():
    free = threading.Semaphore(WRITES_IN_FLIGHT)
    with rados.Rados(conffile="") as ceph, ceph.open_ioctx(POOL) as pool:
        for number in itertools.cycle(range(WRITES_IN_FLIGHT)):
            free.acquire()
            pool.aio_write(f"write{number}", bytes(4096), oncomplete=lambda _: free.release())
            time.sleep(0.005)


if __name__ == "__main__":
    with rados.Rados(conffile="") as session:
        measure = {"loss": loss, "reads": reads}[sys.argv[1]]
        print(json.dumps(measure(session, session.open_ioctx(POOL), float(sys.argv[2]))), flush=True)
        os._exit(0)  # Closing the session would wait for the open requests.
