"""Let a release back up a lab twice, and keep the archives.

python -m tests.released.archive VERSION COMMIT
"""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pyrage

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import launch_containers
from tests.released.source import source_of

ARCHIVES = Path(__file__).parent / "archives"
FILES = ("/root/a", "/data/a")
"""The files of the container `web`, on its root disk and on its volume. Each backup follows one more line in them."""
LINES = ("first", "second")


def create_identity(file):
    """Write a new age identity, and return its public key."""
    identity = pyrage.x25519.Identity.generate()
    file.write_text(f"# This key is public: it opens only the archives of a deleted lab.\n{identity}\n")
    return identity.to_public()


def record(version, commit, directory):
    source, out, topology = source_of(commit, directory), ARCHIVES / version, directory / "my.yaml"
    out.mkdir(parents=True)
    recipient = create_identity(out / "identity")
    topology.write_text(f"{(ROOT / TRIANGLE).read_text()}incus: {{virtual_machines: false}}\n")
    for lab in running_lab(f"archive{os.getpid()}", topology=str(topology)):
        release = [sys.executable, "-m", "meshctl", f"--lab={lab.name}"]
        subprocess.run([*release, "bootstrap", topology, "--yes"], cwd=source, timeout=1200, check=True)
        launch_containers(lab, web="")
        lab.ssh("node1", "incus storage volume create remote data size=32MiB </dev/null")
        lab.ssh("node1", "incus storage volume attach remote data web data /data")
        for line in LINES:
            for file in FILES:
                lab.ssh("node1", f"incus exec -T web -- sh -c 'echo {line} >>{file}; sync -f {file}'")
            options = ["--volumes", "--without=images", f"--out={out}", f"--to={recipient}"]
            subprocess.run([*release, "backup", topology, *options], cwd=source, timeout=600, check=True)
    for cache in out.glob(".*.size"):
        cache.unlink()


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        record(*sys.argv[1:], Path(temporary))
