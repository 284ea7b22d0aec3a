"""Let a release back up a lab to a repository and to an archive, and keep both.

python -m tests.released.archive VERSION COMMIT
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.conftest import running_lab
from tests.lab.nas import Nas, write_topology
from tests.released.source import source_of

ARCHIVES = Path(__file__).parent / "archives"
FILES = ("/root/a", "/data/a")
"""The files of the container `web`, on its root disk and on its volume. Each backup follows one more line in them."""
LINES = ("first", "second")

# The backups must stay small, so the container uses the host's busybox, and has disks of 32 MiB.
_LAUNCH_CONTAINER = r"""
set -e
cd "$(mktemp -d)"
mkdir -p rootfs/bin rootfs/sbin rootfs/dev rootfs/proc rootfs/sys rootfs/etc rootfs/root
ln -s busybox rootfs/bin/sh
printf '#!/bin/sh\nexec /bin/busybox sleep 3600\n' >rootfs/sbin/init
chmod 755 rootfs/sbin/init
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
{
    incus image import -q image.tar --alias small
    incus storage set remote volume.size=32MiB
    incus create -q small web
    incus storage volume create remote data
    incus storage unset remote volume.size
    incus storage volume attach remote data web data /data
    incus config device add web busybox disk source=/bin/busybox path=/bin/busybox readonly=true
    incus start web
} </dev/null
"""


def record_backups(nas, source, out):
    """Let the release in `source` back up a new container, and copy the backups and their key to `out`.

    The repository gets a backup after each line, and the archive follows the last one.
    """
    lab, key = nas.lab, nas.directory / "key"
    backup = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", f"--age-identity={key}", "backup", lab.topology]
    out.mkdir(parents=True)
    (out / "identity").write_text(
        f"# This key is public: it opens only the backups of a deleted lab.\n{key.read_text()}"
    )
    lab.ssh("node1", "sh -s", given=_LAUNCH_CONTAINER)
    for line in LINES:
        for file in FILES:
            lab.ssh("node1", f"incus exec -T web -- sh -c 'echo {line} >>{file} && /bin/busybox sync -f {file}'")
        subprocess.run([*backup, f"--out={nas.url('released')}"], cwd=source, timeout=600, check=True)
    shutil.copytree(nas.path("released"), out / "repository")
    subprocess.run([*backup, "--volumes", "--without=images", f"--out={out}"], cwd=source, timeout=600, check=True)
    for cache in out.glob(".*.size"):
        cache.unlink()


def record(version, commit, directory):
    source = source_of(commit, directory / "source")
    topology = write_topology(directory, "incus: {virtual_machines: false}\n")
    for lab in running_lab(f"archive{os.getpid()}", topology=topology):
        bootstrap = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", topology, "--yes"]
        subprocess.run([*bootstrap, f"--age-identity={directory}/key"], cwd=source, timeout=1200, check=True)
        nas = Nas(lab, directory)
        with nas.serving():
            record_backups(nas, source, ARCHIVES / version)


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        record(*sys.argv[1:], Path(temporary))
