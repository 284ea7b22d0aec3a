"""Wait until a cluster passes its health checks."""

from tests.lab.conftest import Lab
from tests.lab.guests import wait_for


def wait_until_healthy(lab: Lab, seconds: float) -> None:
    """Repeat `meshctl verify` until it passes. Each call has the gates' own deadlines."""
    wait_for(
        "a healthy cluster", lambda: lab.call("verify", lab.topology), seconds, accept=lambda done: not done.returncode
    )
