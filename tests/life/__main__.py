"""Take one cluster through random events from a seed, and check its guests and their data after each."""

import argparse
import secrets

from tests.lab.conftest import ROOT
from tests.life.events import EVENTS, choose_events
from tests.life.life import Life
from tests.life.rough_hour import rough_life
from tests.life.topologies import LAYOUTS


def parse_arguments():
    parser = argparse.ArgumentParser(prog="make test-life LIFE=…", description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="default: a new seed")
    parser.add_argument("--layout", choices=LAYOUTS, default="triangle")
    parser.add_argument("--count", type=int, default=21, help="the number of events (default: 21)")
    parser.add_argument("--events", nargs="+", choices=EVENTS, metavar="NAME", help=f"run these: {', '.join(EVENTS)}")
    parser.add_argument(
        "--rough", type=int, metavar="MINUTES", help="instead, let parts of three PCs pause for this many minutes"
    )
    parser.add_argument("--keep", action="store_true", help="leave the lab up after a failure")
    parser.add_argument("--resume", action="store_true", help="continue in a kept lab with the event that failed")
    return parser.parse_args()


def choose_life(arguments):
    """Return the life, and the options that replay it."""
    layout, seed = arguments.layout, arguments.seed
    if arguments.rough:
        return rough_life(seed, arguments.rough), f"--seed {seed} --rough {arguments.rough}"
    names = arguments.events or choose_events(layout, seed, arguments.count)
    chosen = f"--events {' '.join(names)}" if arguments.events else f"--count {len(names)}"
    name = f"life-{layout}-{seed}"
    events = [(event, EVENTS[event]) for event in names]
    life = Life(name, ROOT / "build" / name, layout, seed, events, lab_options=("--pc",) if layout == "pcs" else ())
    return life, f"--layout {layout} --seed {seed} {chosen}"


def main():
    arguments = parse_arguments()
    life, options = choose_life(arguments)
    replay = f"To replay this life, run: make test-life LIFE='{options}'"
    print(replay, flush=True)
    try:
        life.run(keep=arguments.keep, resume=arguments.resume)
    except Exception as error:
        error.add_note(replay)
        raise


main()
