"""Bare hosts with Debian testing go through the short life, with Ceph 20, OVN 26.03, FRR 10.7 and Incus 7."""

import os
import time

import pytest

from meshctl.services.ceph import key_types
from tests.lab.conftest import ROOT
from tests.life import ceph_keys, shared_storage
from tests.life.events import SHORT_LIFE
from tests.life.life import Life

pytestmark = [pytest.mark.lab, pytest.mark.long]

FOR_RBD_MAP = {"packages": {"extra": ["qemu-utils", "qemu-block-extra"]}}


def new_cluster(cluster, random):
    log = (cluster.directory / "meshctl.log").read_text()
    assert "Debian testing (forky) is a preview" in log.partition("preflight")[0]
    assert cluster.owner.operate("bootstrap")["changed"] == 0
    old = {entity for entity, key in ceph_keys.all_keys(cluster).items() if key_types.type_of(key) == key_types.OLD}
    assert old <= {"client.incus"}  # Its type depends on this machine's kernel.
    assert cluster.checker.daemons.ceph("node1", "crash ls") == []
    shared_storage.write(cluster, random)


def measured(name, event):
    """Let the loss of a host also print the longest pause of a guest on another host."""

    def run(cluster, random):
        since = time.time()
        event(cluster, random)
        pause = cluster.workload.history.longest_pause(cluster.guests["files"].mac, "root", since)
        cluster.say(f"  the longest pause of a guest on another host was {pause:.1f} s")
        assert '"meshctl/failover/node2"' in cluster.lab.ssh("node1", "ceph config-key ls"), "no agent marked the host"

    return name, run if name == "power_loss" else event


def life(name):
    events = [("new_cluster", new_cluster), *(measured(*one) for one in SHORT_LIFE), ("read", shared_storage.read)]
    options = {"all_features": False, "to_repository": True, "sections": shared_storage.SECTIONS | FOR_RBD_MAP}
    lab_options = ("--release", "forky", "--image", "bare")
    return Life(name, ROOT / "build/life-forky", "triangle", 1, events, lab_options=lab_options, **options)


def test_guests_and_their_data_survive_a_short_life():
    life(f"forky{os.getpid()}").run()
