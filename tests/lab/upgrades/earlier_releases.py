"""Build a cluster with an earlier release."""

import subprocess
import sys

from tests.lab.conftest import TRIANGLE
from tests.released.source import source_of


def bootstrap_with(release, lab, directory):
    """Unpack the source of a commit into the directory, and let it bootstrap its own triangle."""
    argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", TRIANGLE, "--yes"]
    subprocess.run(argv, cwd=source_of(release, directory), check=True, timeout=900)
