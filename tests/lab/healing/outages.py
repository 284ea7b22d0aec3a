"""Wait for the takeover of a lost host and for its return."""

import time

from tests.lab.guests import runs, until, wait_for
from tests.lab.steps import NODES, others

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
