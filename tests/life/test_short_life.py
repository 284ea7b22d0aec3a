"""One cluster is backed up twice, loses a host, heals, and has an instance restored.

Another one has a host evacuated and replaced, and is upgraded.
"""

import os

import pytest

from tests.lab.conftest import ROOT
from tests.life.events import SHORT_LIFE
from tests.life.life import Life

pytestmark = pytest.mark.lab

UNTIL_THE_RESTORE = SHORT_LIFE[:3]
"""The events that `make test` has time for on a slow machine."""
AFTER_THE_RESTORE = SHORT_LIFE[3:]


@pytest.mark.parametrize(
    "events",
    [pytest.param(UNTIL_THE_RESTORE, id="first"), pytest.param(AFTER_THE_RESTORE, id="rest", marks=pytest.mark.long)],
)
def test_guests_and_their_data_survive_a_short_life(events):
    Life(
        f"life{os.getpid()}",
        ROOT / "build/life-short",
        "triangle",
        1,
        events,
        all_features=False,
        to_repository=True,
        with_balancer=True,
        lab_options=("--no-backports",),  # The other tests run on Incus 7.0, and existing clusters still have 6.0.
    ).run()
