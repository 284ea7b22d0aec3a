"""All keys of Debian 13's Ceph are replaced under the workload, and a new host then joins with them."""

import os
from functools import partial

import pytest

from tests.faults import table
from tests.lab.conftest import ROOT
from tests.life import ceph_keys, failures
from tests.life.life import Life

pytestmark = [pytest.mark.lab, pytest.mark.long]

EVENTS = [
    ("half_dead", table.half_dead),
    ("rotate_keys", ceph_keys.rotate_keys),
    ("replace_host", partial(failures.replace_host, host="node3")),
]


def life(name):
    return Life(name, ROOT / "build/life-keys", "triangle", 1, EVENTS, all_features=False)


def test_a_killed_rotation_locks_nobody_out():
    life(f"keys{os.getpid()}").run()
