"""The main loop of the guard."""

import logging
import threading
from functools import partial

from meshctl.agent.instances.capacity import Reservation
from meshctl.agent.system import OPERATION, System

from . import memory, memory_limits, publishing, restarts, stale_ports, volumes
from .events import Events
from .migrations import Migrations
from .qemu_check import QemuCheck
from .start_needs import StartNeeds

EVERY = 0.5
"""The interval between checks of the virtual machines' configuration volumes, in seconds."""
PUBLISH = 30
"""The interval between measurements of the host's capacity, in seconds."""
RETRY = 2

_log = logging.getLogger(__name__)


def main(system: System, name: str, fixed: str, osds: str, crashed: str = "restart") -> None:
    """Run until the service is stopped, and log each new error once.

    The arguments are the member's name, the fixed amount of reserved memory in bytes, and the number of OSDs whose
    memory is sized automatically. `crashed` is "restart" or "report", according to `incus.restart_crashed`.
    """
    migrations, events, due, alerted, last = Migrations(name, system), Events(system), 0.0, True, ""
    qemu = QemuCheck(system)
    # Every access to a volume blocks while Ceph is down, and a restart would delete the copies for migrations.
    system.watchdog.margin = system.stretched(OPERATION)
    system.watchdog.expect_wait(0)
    needs = StartNeeds(system)
    threading.Thread(target=needs.watch, daemon=True).start()
    threading.Thread(target=events.listen, daemon=True).start()
    threading.Thread(target=stale_ports.watch, args=(system,), daemon=True).start()
    threading.Thread(target=memory_limits.watch, args=(system,), daemon=True).start()
    watch_crashes = partial(restarts.watch, system, name, events.stops, enabled=crashed == "restart")
    threading.Thread(target=watch_crashes, daemon=True).start()
    while True:
        try:
            migrations.check_volumes(volumes.mounted(system), alerted=alerted)
            alerted = False
            if system.monotonic() >= due:
                due = system.monotonic() + RETRY
                memory.protect_machines(system)
                published = publishing.publish(system, name, Reservation(int(fixed), int(osds)), ready=needs.met)
                qemu.repeat_if_failed(runs_vms=published.runs_vms)
                due, last = system.monotonic() + PUBLISH, ""
        except OSError as error:
            if str(error) != last:
                _log.warning("%s", last := str(error))
        alerted = events.wait_for_migration(EVERY) or alerted
