"""Run one program of the agent: `python3 ARCHIVE PROGRAM SLOW ARGUMENT…`, where SLOW is `timeouts.slow`."""

import importlib
import logging
import math
import os
import sys

from .system import System

PROGRAMS = {
    "heal": "healing.loop.main",
    "watch-routes": "failover.loop.main",
    "observe": "observer.loop.main",
    "time-writes": "observer.writes.time_writes",
    "guard": "guard.loop.main",
    "watch-gateway": "gateway.loop.main",
    "export": "exporter.server.main",
    "watch-strays": "strays.main",
    "watch-drained": "drained.main",
    "keep-shares": "shares.main",
    "publish-names": "names.main",
    "move": "mover.main",
    "poweroff": "poweroff.main",
    "fence": "fencing.fence_for_good",
    "silence": "silencing.silence",
    "resume": "silencing.resume",
    "resume-after-stop": "silencing.resume_after_stop",
    "release": "release.main",
    "open-disks": "release.list_open_disks",
    "rescue": "rescue.main",
    "forget-backups": "rescue.forget_backups",
    "stage-daemon-keys": "ceph_keys.stage_daemon_keys",
    "follow-shared-keys": "ceph_keys.follow_shared_keys",
}
"""The function of each program. It takes the system and the arguments, and may return lines to print."""


def main() -> None:
    """Run the program that the command line names. A failure ends the process with a message and the status 1."""
    logging.basicConfig(format="%(message)s")
    if len(sys.argv) < 3 or sys.argv[1] not in PROGRAMS:  # noqa: PLR2004  (the archive, PROGRAM and SLOW)
        sys.exit(f"usage: python3 {sys.argv[0]} {{{','.join(PROGRAMS)}}} SLOW [ARGUMENT...]")
    program, slow, *arguments = sys.argv[1:]
    os.environ["MESHCTL_SLOW"] = str(math.ceil(float(slow)))  # Scripts read it, as they do over SSH.
    module, _, function = PROGRAMS[program].rpartition(".")
    run = getattr(importlib.import_module(f"meshctl.agent.{module}"), function)
    system = System(float(slow))
    if "WATCHDOG_USEC" in os.environ and (address := os.environ.pop("NOTIFY_SOCKET", "")):  # No child may report.
        system.watchdog.start(address, os.environ.get("RUNTIME_DIRECTORY", ""))
    try:
        sys.stdout.writelines(f"{line}\n" for line in run(system, *arguments) or ())
    except OSError as error:
        sys.exit(str(error))
