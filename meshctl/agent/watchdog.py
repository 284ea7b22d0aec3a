"""Report to systemd that a daemon is alive, so that systemd restarts one that falls silent (sd_notify(3)).

A daemon may wait for minutes, for example for a migration. Each thread therefore announces how long its next wait may
take, and a separate thread reports for as long as no other is overdue or has crashed.
"""

import faulthandler
import logging
import socket
import threading
import time
from pathlib import Path
from weakref import WeakKeyDictionary

TIMEOUT = 30
"""The seconds without a report after which systemd restarts a daemon."""
EVERY = 3
MARGIN = 60
"""The seconds for which a thread may work between two waits."""
ALIVE = "alive"
"""The file in a daemon's runtime directory that has the time of its last report as its modification time."""

_log = logging.getLogger(__name__)


class Watchdog:
    """The times by which the threads of this process must have ended their waits."""

    def __init__(self, margin: float = MARGIN) -> None:
        self.margin, self._crashed = margin, False
        self._deadlines: WeakKeyDictionary[threading.Thread, float] = WeakKeyDictionary()

    def expect_wait(self, seconds: float) -> None:
        """Announce that the calling thread will wait for at most this long."""
        self._deadlines[threading.current_thread()] = time.monotonic() + seconds + self.margin

    def start(self, address: str, directory: str, every: float = EVERY) -> None:
        """Begin to report to the socket at `address`, and to the runtime directory if there is one."""
        self.expect_wait(0)
        threading.excepthook = self._note_crash
        threading.Thread(target=self._report_forever, args=(address, directory, every), daemon=True).start()

    def _note_crash(self, crash: threading.ExceptHookArgs) -> None:
        self._crashed = True
        _log.error("a thread has ended with an error", exc_info=crash.exc_value)

    def _report_forever(self, address: str, directory: str, every: float) -> None:
        stuck = False
        while True:
            now, before = time.monotonic(), stuck
            # The other threads are the workers of a pool, which may be idle for any time.
            loops = (one for one in threading.enumerate() if one.daemon or one is threading.main_thread())
            stuck = self._crashed or any(self._deadlines.get(thread, now) < now for thread in loops)
            if not stuck:
                _report(address, directory)
            elif not before:
                _log.warning("a thread is stuck or has crashed, so systemd will restart this service")
                faulthandler.dump_traceback()
            time.sleep(every)


def _report(address: str, directory: str) -> None:
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as link:
            link.sendto(b"WATCHDOG=1", f"\0{address[1:]}" if address.startswith("@") else address)
        if directory:
            Path(directory, ALIVE).touch()
    except OSError as error:
        _log.warning("the watchdog of systemd could not be notified: %s", error)
