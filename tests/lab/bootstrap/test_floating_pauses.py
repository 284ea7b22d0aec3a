"""Clients of Incus and S3 pause only briefly when the floating address moves. test_site.py tests its other features."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPException
from threading import Event

import pytest

from meshctl.services.floating import UNIT
from tests.lab.bootstrap.floating import (
    FLOATING,
    await_all_ready,
    await_holder_in_status,
    handshake,
    holders,
    incus,
    s3_client,
)
from tests.lab.guests import wait_for
from tests.lab.steps import hardware, running_cluster, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

SETTINGS = f"""
incus: {{virtual_machines: false, api: management}}
ceph: {{gateway: {{tls: true, users: [backup]}}}}
floating: {FLOATING}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    for lab in running_cluster("floating", topology=write_triangle(tmp_path_factory.mktemp("floating"), SETTINGS)):
        incus(lab, "remote", "add", "floating", lab.report("access", lab.topology, "--name", "laptop")["token"])
        yield lab


def repeat(action, done, successes):
    while not done.wait(0.3):
        try:
            action(len(successes))
        except (OSError, HTTPException, subprocess.SubprocessError):
            continue  # The caller measures the gap between successes.
        successes.append(time.monotonic())


@contextmanager
def busy_clients(lab, event):
    """Use S3 and Incus throughout the block, then read all uploads back. Yield the longest pause of each client."""
    s3, pinned = s3_client(lab, FLOATING), lab.ssh("node1", "cat /var/lib/incus/cluster.crt")
    s3("PUT", f"/{event}")
    actions = {
        "TLS": lambda _: handshake(lab, 8443, pinned, FLOATING),
        "S3": lambda number: s3("PUT", f"/{event}/{number}", b"%8d" % number * 8192),
        "incus": lambda _: incus(lab, "list", "floating:", timeout=5),
    }
    times, done, pauses = {name: [] for name in actions}, Event(), {}
    with ThreadPoolExecutor(len(actions)) as pool:
        futures = [pool.submit(repeat, action, done, times[name]) for name, action in actions.items()]
        try:
            wait_for("the first requests", lambda: all(times.values()), 60)
            yield pauses
            ended = time.monotonic()
            wait_for("all clients", lambda: all(sum(at > ended for at in one) > 15 for one in times.values()), 180)
        finally:
            done.set()
    for future in futures:
        future.result()
    pauses |= {name: round(max(map(float.__sub__, one[1:], one)), 1) for name, one in times.items()}
    print(f"\n{event}: {len(times['S3'])} uploads; longest pauses in seconds: {pauses}")
    assert all(s3("GET", f"/{event}/{number}") == b"%8d" % number * 8192 for number in range(len(times["S3"])))


def test_the_address_leaves_before_maintenance(lab):
    await_all_ready(lab)
    (holder,) = holders(lab)
    with busy_clients(lab, "maintenance") as pauses:
        lab.ok("evacuate", lab.topology, holder, "--yes")
    (successor,) = holders(lab)
    stopped, *stopping = (
        int(lab.ssh(holder, f"systemctl show -P ActiveExitTimestampMonotonic {unit}"))
        for unit in (UNIT, "incus", f"ceph-radosgw@rgw.{holder}")
    )
    lab.ok("restore", lab.topology, holder, "--yes")
    assert successor != holder
    assert 0 < stopped < min(stopping)
    assert pauses["TLS"] < 5
    await_all_ready(lab)
    assert holders(lab) == [successor]


def test_clients_continue_when_the_holder_loses_power(lab):
    (holder,) = holders(lab)
    try:
        with busy_clients(lab, "power-loss") as pauses:
            hardware(lab, "power-off", holder)
        await_holder_in_status(lab)
    finally:
        hardware(lab, "power-on", holder)
    assert pauses["TLS"] < 10
    await_all_ready(lab)
