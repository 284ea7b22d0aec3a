"""Run a life whose events come from a seed."""

import pytest

from tests.lab.conftest import ROOT
from tests.life.events import EVENTS, choose_events, choose_share
from tests.life.life import Life


def _event_names(option, layout, seed):
    """Return the events that `--events` asks for. A number draws so many from all that the layout allows."""
    if not option:
        return choose_share(layout, seed)
    if option.isdecimal():
        return choose_events(layout, seed, int(option))
    return option.split(",")


@pytest.fixture
def live(seed, pytestconfig):
    """Return a function that takes a cluster of some layout through its events, and runs the checker after each."""
    options = pytestconfig.option

    def live(layout, *lab_options):
        names = _event_names(options.events, layout, seed)
        assert set(names) <= EVENTS.keys(), f"the events are {', '.join(EVENTS)}"
        name, events = f"life-{layout}-{seed}", [(event, EVENTS[event]) for event in names]
        life = Life(name, ROOT / "build" / name, layout, seed, events, lab_options=lab_options)
        life.run(keep=options.keep, resume=options.resume)

    return live
