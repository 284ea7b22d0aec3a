"""One cluster is backed up, loses a host, heals, and gets an instance restored, a host replaced and an upgrade."""

import os
from functools import partial

import pytest

from tests.lab.conftest import ROOT
from tests.life import failures, maintenance
from tests.life.life import Life

pytestmark = pytest.mark.lab

EVENTS = [
    ("backup", maintenance.backup),
    ("power_loss", partial(failures.power_loss, host="node2")),
    ("restore_instance", partial(maintenance.restore_instance, name="files")),
    ("evacuate", partial(maintenance.evacuate, host="node1")),
    ("replace_host", partial(failures.replace_host, host="node1")),
    ("upgrade", partial(maintenance.upgrade, sources=("incus",))),
]


def test_guests_and_their_data_survive_a_short_life():
    Life(
        f"life{os.getpid()}", ROOT / "build/life-short", "triangle", 1, EVENTS, all_features=False, to_repository=True
    ).run()
