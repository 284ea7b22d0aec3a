"""Run commands in the network outside the cluster."""

import subprocess

from meshctl.lab.names import lab_namespace
from tests.lab.conftest import Lab

_DOWNLOAD = "import sys, urllib.request as u; print(u.urlopen(sys.argv[1], timeout=3).read().decode(), end='')"


def outside(lab: Lab, *command: str) -> subprocess.CompletedProcess[str]:
    """A command where the uplink's gateway is."""
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), *command]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


def page_from_outside(lab: Lab, place: str) -> str:
    """Return the page that a client on the uplink gets from an address, or "" if it gets none."""
    return outside(lab, "python3", "-c", _DOWNLOAD, f"http://{place}").stdout
