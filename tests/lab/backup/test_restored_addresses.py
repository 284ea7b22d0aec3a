"""On Incus 7, restored containers get their former addresses, although they are created in another order."""

import os

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE
from tests.lab.nas import Nas, write_topology

pytestmark = [pytest.mark.lab, pytest.mark.long]

POOLS = {"zebra": "remote", "mole": "local", "ant": "remote"}
"""A restore imports the container on the local pool first, and then creates the others."""


def addresses(lab):
    return {name: lab.ssh("node1", f"incus config get {name} volatile.eth0.last_state.ip_addresses") for name in POOLS}


def test_each_container_gets_its_former_address(tmp_path):
    for lab in running_lab(f"addr{os.getpid()}", "--backports", topology=write_topology(tmp_path)):
        (nas := Nas(lab, tmp_path)).run("bootstrap", "--yes")
        lab.ssh("node1", "sh -s default box box", given=IMAGE)
        for name, pool in POOLS.items():
            lab.ssh("node1", f"incus launch -q box {name} -s {pool} -d root,size=256MiB --target node1 </dev/null")
        before = addresses(lab)
        assert len(set(before.values())) == len(POOLS)
        with nas.serving():
            nas.run("backup", f"--out={nas.url('home')}")
            lab.ssh("node1", f"incus delete --force {' '.join(POOLS)}")
            nas.run("restore-backup", nas.url("home"))
        lab.ssh("node1", f"incus start {' '.join(POOLS)}")
        assert addresses(lab) == before
