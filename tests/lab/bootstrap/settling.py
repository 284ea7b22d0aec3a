"""Wait until a cluster passes its health checks."""

import time

from tests.lab.conftest import Lab


def wait_until_healthy(lab: Lab, seconds: float) -> None:
    """`meshctl verify` until it passes; each call has the gates' own deadlines."""
    deadline = time.monotonic() + seconds
    while (done := lab.call("verify", lab.topology)).returncode:
        assert time.monotonic() < deadline, done.stdout + done.stderr
