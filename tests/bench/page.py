"""The first screen of the status page and `status` in turns, and the examiner's CPU time, with fifty running guests.

Run it with `make bench BENCH=page`.
"""

import time
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.bench.drain import compare
from tests.bench.fifty_guests import seconds
from tests.lab.conftest import running_lab
from tests.lab.diagnosis.examinations import cpu_shares
from tests.lab.diagnosis.page_reading import browser_in, launch_guests, write_topology
from tests.lab.guests import wait_for

ADDRESS = "https://172.31.0.12:8444/"
RUNS = 7
_SHOWN = """Math.max(performance.getEntriesByName("first-contentful-paint")[0]?.startTime ?? NaN,
    performance.getEntriesByType("navigation")[0].loadEventEnd) || 0"""


def page_seconds(lab):
    """Return the time until a new browser has connected, logged in, loaded the page and painted it."""
    with TemporaryDirectory(ignore_cleanup_errors=True) as home, browser_in(lab, Path(home)) as browser:
        time.sleep(3)  # The browser is still starting its other processes.
        assert browser.open(ADDRESS) == 200
        assert "Running instances: 50 of" in browser.text()
        return wait_for("the paint", lambda: browser.evaluate(_SHOWN), 30) / 1000


def measure(lab):
    listed = "grep -q 'Running instances: 50 of' /run/meshctl-page/public/index.html"
    wait_for("a page with all guests", lambda: lab.there("node2", listed).returncode == 0, 300)
    print(f"% of a core for examining, by host: {cpu_shares(lab, examinations=3)}")
    runs = [(page_seconds(lab), seconds(lab.ok, "status", lab.topology, "--timeout=60")) for _ in range(RUNS)]
    compare("the first screen, status", *zip(*runs, strict=True))


if __name__ == "__main__":
    with TemporaryDirectory() as directory:
        for made in running_lab("page50", topology=write_topology(Path(directory))):
            made.bootstrap()
            launch_guests(made)
            measure(made)
