"""Wait for the takeover of a lost host and for its return."""

import time

from tests.lab.guests import runs, until, wait_for
from tests.lab.steps import CONTROLLER, NODES, others

STATE = "cat /run/meshctl-healing/state"


def taken_over(lab, node):
    """Return the seconds until the host's instance runs on another one."""
    began = time.monotonic()
    try:
        wait_for("the takeover", lambda: any(runs(lab, other, f"on-{node}") for other in others(node)), 300)
    except AssertionError as error:
        error.add_note(lab.ssh(others(node)[0], "journalctl -u meshctl-healing -n 20"))
        raise
    return time.monotonic() - began


def forget_losses(lab):
    """Delete the records of healing, so that no host counts as flapping because of earlier tests."""
    lab.ssh("node1", f"for node in {' '.join(NODES)}; do ceph config-key rm meshctl/healing/$node; done")


def restored(lab, node):
    """Until the host is in service again. Its container returns only when `restore` says so."""
    record = f"ceph config-key get meshctl/healing/{node} | grep 'out.: false'"
    until(lab, node, f"for i in $(seq 20); do {STATE} | grep watching && exec true; sleep 1; done; {STATE}; false", 400)
    until(lab, node, f"{record} || ! sleep 4", 400)
    assert not runs(lab, node, f"on-{node}")
    lab.ok("restore", lab.topology, node, "--yes")
    assert [one for one in NODES if runs(lab, one, f"on-{node}")] == [node]


def add_default_routes(lab, nodes):
    """Give the hosts a default route, as real ones have. Packets for a lost host then get no answer."""
    for node in nodes:
        lab.ssh(node, f"ip route replace default via {CONTROLLER}")


def check_file_system(lab, node, container):
    disk = f"incus/container_{container}"
    lab.ssh(node, f"incus stop {container}")
    lab.ssh(node, f"set -e; disk=$(rbd --id incus map {disk}); fsck.ext4 -fn $disk; rbd unmap $disk")
    lab.ssh(node, f"incus start {container}")
