"""Run commands in the network outside the cluster."""

import subprocess

from meshctl.lab.names import lab_namespace
from tests.lab.conftest import Lab


def outside(lab: Lab, *command: str) -> subprocess.CompletedProcess[str]:
    """A command where the uplink's gateway is."""
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), *command]
    return subprocess.run(argv, capture_output=True, text=True, check=False)
