"""Run a life whose events come from a seed."""

import pytest

from tests.lab.conftest import ROOT
from tests.life.events import EVENTS, choose_events
from tests.life.life import Life

_EVENTS_IN_A_LIFE = 21


@pytest.fixture
def live(seed, pytestconfig):
    """Return a function that takes a cluster of some layout through its events, and runs the checker after each."""
    options = pytestconfig.option

    def live(layout, *lab_options):
        names = options.events.split(",") if options.events else choose_events(layout, seed, _EVENTS_IN_A_LIFE)
        assert set(names) <= EVENTS.keys(), f"the events are {', '.join(EVENTS)}"
        name, events = f"life-{layout}-{seed}", [(event, EVENTS[event]) for event in names]
        life = Life(name, ROOT / "build" / name, layout, seed, events, lab_options=lab_options)
        life.run(keep=options.keep, resume=options.resume)

    return live
