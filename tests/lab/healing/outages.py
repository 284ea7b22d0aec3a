"""Switch a host off, and wait for its takeover and its return."""

import time
from contextlib import contextmanager

from tests.lab.guests import runs, until

NODES = ("node1", "node2", "node3")
STATE = "cat /run/meshctl-healing/state"


def others(node):
    return [other for other in NODES if other != node]


@contextmanager
def without_power(lab, node):
    lab.ok("lab", "power-off", lab.topology, node)
    try:
        yield
    finally:
        lab.ok("lab", "power-on", lab.topology, node)


def taken_over(lab, node):
    """Seconds until the host's instance runs on another one."""
    began = time.monotonic()
    while not any(runs(lab, other, f"on-{node}") for other in others(node)):
        assert time.monotonic() - began < 300, lab.ssh(others(node)[0], "journalctl -u meshctl-healing -n 20")
        time.sleep(1)
    return time.monotonic() - began


def restored(lab, node):
    """Until the host is in service again. Its container returns only when `restore` says so."""
    record = f"ceph config-key get meshctl/healing/{node} | grep 'out.: false'"
    until(lab, node, f"for i in $(seq 20); do {STATE} | grep watching && exec true; sleep 1; done; {STATE}; false", 400)
    until(lab, node, f"{record} || ! sleep 4", 400)
    assert not runs(lab, node, f"on-{node}")
    lab.ok("restore", lab.topology, node, "--yes")
    assert [one for one in NODES if runs(lab, one, f"on-{node}")] == [node]
