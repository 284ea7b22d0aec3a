"""Build the container image and the virtual machine image that run the workload (`workload.sh`)."""

import platform
import shutil
import subprocess
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl import certify
from meshctl.lab.image import guest

PROGRAM = Path(certify.__file__).with_name("workload.sh")
BUSYBOX = "/bin/busybox"

# Linux unpacks concatenated archives in turn, so the appended files replace those of the lab's guest.
_APPEND_TO_INITRD = """
tar -xf "$1" && qemu-img convert -O raw rootfs.img disk && mcopy -i disk@@1M ::initrd initrd
(cd root && find . | busybox cpio -o -H newc | gzip -1) >>initrd
mcopy -o -i disk@@1M initrd ::initrd && qemu-img convert -O qcow2 disk rootfs.img
tar -cf "$2" metadata.yaml rootfs.img
"""


def build_container_image(target, history):
    """Write an image whose guests report to `history`, which has the form ADDRESS:PORT."""
    with TemporaryDirectory() as scratch:
        root = Path(scratch, "rootfs")
        _add_workload(root, "sbin/init", history)
        for directory in ("bin", "dev", "proc", "sys"):
            (root / directory).mkdir()
        shutil.copy(BUSYBOX, root / "bin")
        applets = subprocess.run([BUSYBOX, "--list"], capture_output=True, text=True, check=True).stdout.split()
        for applet in set(applets) - {"busybox"}:
            (root / "bin" / applet).symlink_to("busybox")
        Path(scratch, "metadata.yaml").write_text(f"architecture: {platform.machine()}\ncreation_date: 1\n")
        with tarfile.open(target, "w") as archive:
            for name in ("metadata.yaml", "rootfs"):
                archive.add(Path(scratch, name), name)


def build_machine_image(target, history):
    """Write a copy of the lab's guest image that runs the workload."""
    with TemporaryDirectory() as scratch:
        _add_workload(Path(scratch, "root"), "init", history)
        argv = ["bash", "-euo", "pipefail", "-c", _APPEND_TO_INITRD, "bash", guest.path(), target.resolve()]
        subprocess.run(argv, cwd=scratch, check=True, timeout=300)


def _add_workload(root, init, history):
    for directory in ("etc", "run", "sbin", "mnt/root"):
        (root / directory).mkdir(parents=True)
    (root / "etc/history").write_text(f"{history}\n")
    shutil.copy(PROGRAM, root / init)
    (root / init).chmod(0o755)
