"""What `meshctl-timers.service` starts on a host: `run HOST` does what is due, `arm HOST` notes when that will be."""

import json
import logging
import os
import subprocess
import sys
import time
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from meshctl.services.onhost import Daemons
from meshctl.topology import load

from .files import RCLONE_CONFIG, TOPOLOGY
from .jobs import BusyError, Jobs, Outcome
from .record import DUMP, Record, records

WRITING = 10
"""Seconds from the end of another host's lock until it has written its record."""
_LINE = 300

_log = logging.getLogger(__name__)


def arm(jobs: Jobs, name: str, now: datetime) -> Record:
    """A timer's record, which is a new one when it has other hours."""
    timer, kept = jobs.topology.timers[name], records(json.dumps(jobs.daemons.ceph(DUMP)[0])).get(name)
    if kept is None or kept.schedule != timer.schedule:
        kept = Record(timer.schedule, timer.due(now).timestamp(), host=jobs.host)
        jobs.daemons.ceph(kept.stored(name))
    return kept


def turn(jobs: Jobs, name: str, now: datetime) -> None:
    """One try, if the timer's window is open and has one left. Raises BusyError; OSError without a quorum."""
    timer = jobs.topology.timers[name]
    if (opened := timer.opened(now)) is None:
        return
    record = arm(jobs, name, now)
    told = record.failure if record.window == str(opened) else ""  # each other reason would be another message
    if record.window != str(opened):
        record = replace(record, window=str(opened), over=False, done=())
    try:
        outcome = None if record.over else jobs.run(timer, record.done)
    except (OSError, subprocess.TimeoutExpired) as error:
        if jobs.busy():  # what was seen may be its doing
            raise BusyError from error
        outcome = Outcome(over=False, failure=str(error))
    if outcome:
        _log.warning("%s: %s", name, outcome.failure or ("done" if outcome.over else "another host does the rest"))
        due = timer.due(now).timestamp() if outcome.over and not outcome.failure else record.due
        done, failure = (*record.done, *outcome.done), outcome.failure[:_LINE]
        if not (told and failure) or outcome.over or outcome.done:
            record = replace(record, due=due, over=outcome.over, done=done, failure=failure, host=jobs.host)
            record = record if failure else replace(record, left_out="; ".join(outcome.left_out))
            jobs.daemons.ceph(record.stored(name))


def main() -> None:
    """All timers, one after the other."""
    logging.basicConfig(format="%(message)s")
    verb, host = sys.argv[1:]
    os.environ["RCLONE_CONFIG"] = RCLONE_CONFIG
    topology = load(Path(TOPOLOGY))
    jobs = Jobs(topology, host, Daemons(topology.timeouts.stretched(1)))
    if verb == "run":
        if jobs.busy():
            return
        time.sleep(WRITING)  # or it would repeat what another host has just done
    try:
        for name in topology.timers:
            (turn if verb == "run" else arm)(jobs, name, datetime.now())  # noqa: DTZ005  (windows are in local time)
    except BusyError:
        _log.warning("another run holds the lock")
    except OSError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
