"""Run the files with tests on real daemons that have not passed on this commit, and record their results."""

import argparse
import signal
import sys
from pathlib import Path

from tests.runner import tables
from tests.runner.files import CONTAINERS, discover
from tests.runner.results import Results, tested_commit
from tests.runner.schedule import Scheduler, budgets


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.runner", description=__doc__)
    parser.add_argument(
        "patterns",
        nargs="*",
        metavar="NAME",
        help="a part of a file's name, such as crashes, lab/backup or 'tenant*', or the group containers or rotating",
    )
    parser.add_argument("--hours", type=float, help="the budget (default: 10 for containers, and 4 for rotating)")
    parser.add_argument("--again", action="store_true", help="also run the files that have passed on this commit")
    parser.add_argument("--list", action="store_true", help="print the files with their durations and results")
    parser.add_argument("--not-run", action="store_true", help="print the files that have not passed on this commit")
    parser.add_argument(
        "--cleanup", type=float, default=300, metavar="SECONDS", help="kill pytest this long after an interrupt (300)"
    )
    arguments = parser.parse_intermixed_args()
    if arguments.hours is not None and arguments.hours <= 0:
        parser.error("--hours must be greater than 0")
    return arguments


def select(files, patterns):
    for pattern in patterns:
        if not any(file.matches(pattern) for file in files):
            sys.exit(f"No file matches {pattern}. --list prints the names.")
    return [file for file in files if not patterns or any(map(file.matches, patterns))]


def run(files, results, arguments):
    """Run each group within its budget, and return the exit code. Only rotating files may be left for a later run."""
    scheduler = Scheduler(results, arguments.cleanup)
    signal.signal(signal.SIGINT, scheduler.interrupt)
    signal.signal(signal.SIGTERM, scheduler.interrupt)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it.
        signal.signal(signal.SIGHUP, scheduler.interrupt)
    for group, seconds in budgets(files, arguments.hours).items():
        scheduler.run([file for file in files if file.group == group], seconds)
    left = [file for file in files if file.name not in scheduler.passed + scheduler.failed]
    print(f"{len(scheduler.passed)} passed, {len(scheduler.failed)} failed, {len(left)} left for the next run.")
    for name in scheduler.failed:
        print(f"FAILED: {name}")
    if scheduler.interrupted:
        return 130
    if scheduler.failed:
        return 1
    if any(file.group == CONTAINERS for file in left) or (left and not scheduler.passed):
        print("The budget was too small. Run the command again, or give it more hours.")
        return 3
    return 0


def main():
    arguments = parse_arguments()
    files = select(discover(Path("tests").absolute()), arguments.patterns)
    results, commit = Results(), tested_commit()
    if arguments.list:
        tables.print_table(files, results, commit)
        return 0
    if arguments.not_run:
        tables.print_not_run(files, results, commit)
        return 0
    if commit is None:
        print("The work tree has uncommitted changes, so no earlier pass counts, and no result is recorded.")
    due = [file for file in files if arguments.again or not results[file.name].passed_on(commit)]
    print(f"{len(due)} of {len(files)} files are due.", flush=True)
    return run(due, results, arguments)


if __name__ == "__main__":
    sys.exit(main())
