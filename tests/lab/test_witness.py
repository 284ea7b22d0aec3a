"""Two hosts and a witness lose power in turn under writing instances, and the witness then becomes a full host."""

import json
import os
import subprocess
import time
from collections import Counter
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryFile

import pytest

from meshctl.lab.login import ssh_argv
from meshctl.lab.names import lab_namespace
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import wait_for
from tests.lab.test_bootstrap import wait_until_healthy
from tests.lab.test_fencing import IMAGE, until
from tests.lab.test_healing import runs, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The additional pool has the two copies that hosts with one disk each would get.
WITNESSED = (ROOT / "topologies/witness.yaml").read_text() + (
    "ceph: {pools: {incus: {bulk: false}, two: {replicas: 2, bulk: false}}}\n"
    "incus: {virtual_machines: false, storage: {two: {ceph: two}}}\n"
)
FULL = WITNESSED.replace("witness: true", "disks: [/dev/sdb]")
WRITER = """#!/bin/sh
trap 'exit' PWR
while :; do
    record="$(cat /proc/sys/kernel/random/uuid) $(date +%s)"
    echo $record >>/root/log && sync /root/log && echo $record >>/dev/acknowledged
    sleep 0.3
done
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("witness") / "witness.yaml"
    path.write_text(FULL)  # The third machine needs a disk and an uplink for the last test.
    for lab in running_lab(f"wit{os.getpid()}", topology=str(path)):
        path.write_text(WITNESSED)
        yield lab


def ceph(lab, command, node="node1"):
    return json.loads(lab.ssh(node, f"ceph {command} -f json"))


def gateways(lab, node="node1"):
    return set(
        lab.ssh(node, "ovn-nbctl --no-leader-only --bare --columns=chassis_name find HA_Chassis 'priority>0'").split()
    )


def copies_per_host(lab, pool):
    """Return the distinct distributions of the pool's placement groups over the hosts."""
    homes = {osd: one["name"] for one in ceph(lab, "osd tree")["nodes"] for osd in one.get("children", ())}
    groups = ceph(lab, f"pg ls-by-pool {pool}")["pg_stats"]
    return {tuple(Counter(homes[osd] for osd in group["acting"]).values()) for group in groups}


def start_writer(lab, name, node, pool):
    lab.ssh(node, f"incus create -q writer {name} --target {node} -s {pool} </dev/null")
    lab.ssh(node, f"incus file push -q - {name}/sbin/init --mode 755 && incus start {name}", given=WRITER)


def host_of(lab, name):
    (node,) = (node for node in ("node1", "node2", "node3", "node4") if runs(lab, node, name))
    return node


def wait_for_write(lab, name, nodes):
    """Wait until the instance, on one of the nodes, has a write acknowledged that began after this call."""
    began = time.time()
    while not any(runs(lab, node, name) for node in nodes):
        assert time.time() - began < 300, lab.ssh(nodes[0], "journalctl -u meshctl-healing -n 20")
        time.sleep(1)
    last = f"timeout 20 incus exec -T {name} -- busybox tail -n 1 /dev/acknowledged | cut -d' ' -f2"
    until(lab, host_of(lab, name), f'[ "$({last})" -gt {int(began)} ]', 200)


@contextmanager
def no_write_lost(lab, name):
    """Copy the instance's acknowledgements to the controller as they appear, and then look for them on its disk."""
    follow = f"tail -n +1 -f /proc/$(incus list -f csv -c p '^{name}$')/root/dev/acknowledged"
    with TemporaryFile("a+") as copy:
        argv = ssh_argv(lab.name, host_of(lab, name), [follow])
        with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=copy) as follower:
            try:
                while not os.fstat(copy.fileno()).st_size:
                    assert follower.poll() is None
                    time.sleep(0.2)
                began = time.time()
                yield
            finally:
                follower.kill()
        copy.seek(0)
        acknowledged = set(copy.read().splitlines())
    read = f"dd iflag=direct bs=1M if=/proc/$(incus list -f csv -c p '^{name}$')/root/root/log"
    stored = lab.ssh(host_of(lab, name), read).replace("\0", "").splitlines()
    assert acknowledged <= set(stored)
    times = [int(line.split()[1]) for line in stored]
    pause = max(after - before for before, after in pairwise(times) if after >= began)
    print(f"{name}: {len(acknowledged)} acknowledged writes are stored; the longest pause was {pause} s")


def gateway_is_on_a_server(lab, *, without):
    """Return whether the overlay's router answers on the uplink, which it does only through a working gateway."""
    asked = "node1" if without == "node2" else "node2"
    address = lab.ssh(asked, "incus network get overlay volatile.network.ipv4.address").strip()
    ping = ["ip", "netns", "exec", lab_namespace(lab.name), "ping", "-c1", "-W1", address]
    return subprocess.run(ping, capture_output=True, check=False).returncode == 0


def test_the_witness_only_votes(lab):
    lab.ssh("node3", "! ip link show eth3 || ip link set eth3 down name unused")
    assert lab.bootstrap()["ok"]
    assert len(ceph(lab, "quorum_status")["quorum_names"]) == 3
    assert lab.there("node3", "pgrep 'ceph-mgr|ceph-osd'").stdout == ""
    assert gateways(lab) == {"node1", "node2"}
    assert (copies_per_host(lab, "incus"), copies_per_host(lab, "two")) == ({(2, 2)}, {(1, 1)})
    assert lab.bootstrap()["changed"] == 0
    assert lab.report("doctor", lab.topology, "--timeout", "60")["margin"]["hosts"] == 1


def test_the_witness_takes_no_instances(lab):
    lab.ssh("node1", "sh -s default writer writer", given=IMAGE)
    start_writer(lab, "four", "node1", "remote")
    start_writer(lab, "two", "node2", "two")
    lab.ssh("node3", "incus create -q --empty idle")
    assert lab.ssh("node3", "incus list -f csv -c L idle").strip() in {"node1", "node2"}
    for command in ("create --empty refused", "move idle"):
        assert "node3 runs no instances" in lab.there("node1", f"incus {command} --target node3").stderr
    lab.ssh("node1", "incus delete idle")


@pytest.mark.parametrize("node", ["node2", "node1", "node3"])
def test_writes_continue_without(lab, node):
    with no_write_lost(lab, "four"), no_write_lost(lab, "two"), without_power(lab, node):
        for name in ("four", "two"):
            wait_for_write(lab, name, [other for other in ("node1", "node2") if other != node])
        wait_for("a server to be the gateway", lambda: gateway_is_on_a_server(lab, without=node), 90)
    wait_until_healthy(lab, 400)
    assert gateways(lab) == {"node1", "node2"}


def test_the_witness_becomes_a_full_host(lab):
    Path(lab.topology).write_text(FULL)
    with no_write_lost(lab, "four"):
        assert lab.bootstrap()["ok"]
    assert copies_per_host(lab, "incus") == {(1, 1, 1)}
    assert gateways(lab) == {"node1", "node2", "node3"}
    start_writer(lab, "third", "node3", "remote")
    wait_for_write(lab, "third", ["node3"])
    assert lab.bootstrap()["changed"] == 0


def test_a_host_with_data_does_not_become_a_witness(lab):
    Path(lab.topology).write_text(WITNESSED)
    refused = lab.call("bootstrap", lab.topology, "--yes")
    assert refused.returncode == 6
    assert "still has OSDs" in refused.stderr
    assert "still has third" in refused.stderr
