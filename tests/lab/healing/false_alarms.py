"""Check that a fault which only looks like the loss of a host causes no marking, no election and no healing."""

from contextlib import contextmanager

from tests.lab import stalls
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.steps import NODES, ceph


def guest_boots(lab):
    return [{one.boot for one in stalls.reports(lab, node, "1")} for node in NODES]


def _markings_and_boots(lab):
    return [osd["up_from"] for osd in ceph(lab, "osd dump")["osds"]], guest_boots(lab)


@contextmanager
def without_reaction(lab, election_epochs=0):
    """The containers of `stalls.writing` must run on all hosts."""
    before, epoch = _markings_and_boots(lab), ceph(lab, "status")["election_epoch"]
    yield
    wait_until_healthy(lab, 400)
    assert _markings_and_boots(lab) == before
    assert ceph(lab, "status")["election_epoch"] - epoch <= election_epochs
