"""Build a cluster with release 0.5.0, which had a single CA and left the LAN open to instances."""

import os
import subprocess
import sys
from pathlib import Path

from tests.lab.conftest import running_lab
from tests.released.source import source_of

RELEASE = "7e5f186d"


def built_by_the_release(name, topology):
    """Yield a lab that the release has bootstrapped. Its source is unpacked beside the topology."""
    source = source_of(RELEASE, Path(topology).with_name("released"))
    for lab in running_lab(f"{name}{os.getpid()}", topology=str(topology)):
        argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", lab.topology, "--yes"]
        subprocess.run(argv, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True, timeout=1200)
        yield lab
