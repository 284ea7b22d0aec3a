"""The entry point of `meshctl-timers.service`. `run HOST` runs due jobs, and `arm HOST` records their due times."""

import json
import logging
import os
import sys
import time
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

from meshctl.agent.system import System
from meshctl.roles.timers.files import RCLONE_CONFIG, TOPOLOGY
from meshctl.roles.timers.record import DUMP, TimerRecord, records
from meshctl.topology import load

from .jobs import BusyError, Jobs, Outcome

WRITING = 10
"""Seconds to wait for another host to store its job's result in Ceph after it has released the cluster lock."""
_LINE = 300

_log = logging.getLogger(__name__)


def arm(jobs: Jobs, name: str, now: datetime) -> TimerRecord:
    """Return a timer's record. Create a new record if none exists or the schedule has changed."""
    timer, kept = jobs.topology.timers[name], records(json.dumps(jobs.daemons.ceph(DUMP)[0])).get(name)
    if kept is None or kept.schedule != timer.schedule:
        kept = TimerRecord(timer.schedule, timer.due(now).timestamp(), host=jobs.host)
        jobs.daemons.ceph(kept.stored(name))
    return kept


def attempt_job(jobs: Jobs, name: str, now: datetime) -> None:
    """Attempt a timer's job if its window is open and the job is not finished for that window.

    Raise BusyError if another run holds the lock, and OSError if Ceph has no quorum.
    """
    timer = jobs.topology.timers[name]
    if (opened := timer.opened(now)) is None:
        return
    record, began = arm(jobs, name, now), time.monotonic()
    # Keep the window's first failure, because each new reason would send another notification.
    reported = record.failure if record.window == str(opened) else ""
    if record.window != str(opened):
        record = replace(record, window=str(opened), over=False, done=())
    try:
        outcome = None if record.over else jobs.run(timer, record.done)
    except OSError as error:
        if jobs.busy():  # The run that holds the lock may have caused the error.
            raise BusyError from error
        outcome = Outcome(over=False, failure=str(error))
    if outcome:
        _log.warning(
            "%s: %s", name, outcome.failure or ("done" if outcome.over else "another host will finish the job")
        )
        ended = now + timedelta(seconds=time.monotonic() - began)  # A backup may take days.
        due = timer.due(ended).timestamp() if outcome.over and not outcome.failure else record.due
        done, failure = (*record.done, *outcome.done), outcome.failure[:_LINE]
        if not (reported and failure) or outcome.over or outcome.done:
            record = replace(record, due=due, over=outcome.over, done=done, failure=failure, host=jobs.host)
            record = record if failure else replace(record, left_out="; ".join(outcome.left_out))
            jobs.daemons.ceph(record.stored(name))


def main() -> None:
    """Run each scheduled job that is due (command `run`), or record when each job is next due (command `arm`)."""
    logging.basicConfig(format="%(message)s")
    verb, host = sys.argv[1:]
    os.environ["RCLONE_CONFIG"] = RCLONE_CONFIG
    topology = load(Path(TOPOLOGY))
    jobs = Jobs(topology, host, System(topology.timeouts.stretched(1)))
    if verb == "run":
        if jobs.busy():
            return
        time.sleep(WRITING)  # Otherwise this host could repeat a job that another host has just finished.
    for name in topology.timers:
        try:
            (attempt_job if verb == "run" else arm)(jobs, name, datetime.now())  # noqa: DTZ005  (windows are in local time)
        except BusyError:
            _log.warning("%s: another run holds the lock", name)
            if name not in topology.repositories or jobs.busy():  # A long upload delays no other destination.
                return
        except OSError as error:
            sys.exit(str(error))


if __name__ == "__main__":
    main()
