"""An emulated machine is installed from the image of `meshctl installer`, and bootstrapped."""

import shutil
import subprocess
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from meshctl.installer import components
from meshctl.installer.archive import Archive, cache_directory, debian_sources
from meshctl.topology.site import Packages
from tests import qemu
from tests.installer.machine import IN_NAMESPACE, LINKS, NAMESPACE, running

pytestmark = [*qemu.MARKS, pytest.mark.stages, pytest.mark.time_limit(hours=3.5)]

HERE = Path(__file__).absolute().parent
CREATE_IMAGE = (*qemu.MESHCTL, "installer", "topology.yaml", "--out=media", "--offline", "--console=ttyS0,115200")


@pytest.fixture(scope="module")
def folder():
    """Yield the directory for the image, and for each stage's disk and console log."""
    folder = qemu.empty_directory(qemu.ROOT / "build/installer")
    folder.chmod(0o700)
    shutil.copy(HERE / "topology.yaml", folder)
    qemu.create_key(folder)
    with qemu.network_namespace(NAMESPACE, LINKS):
        yield folder


def build_udebs(directory):
    archive = Archive(cache_directory() / "sources")
    archive.update(debian_sources(Packages()).replace("Types: deb", "Types: deb deb-src", 1), None)
    with TemporaryDirectory() as work:
        kernel = components.kernel_version(components.built_in(components.unpack_installer(archive, Path(work))))
    subprocess.run([HERE / "udebs.sh", archive.config, kernel, directory], check=True)


def test_image(folder):
    """Create the offline image. If the mirror has no udebs, follow the advice and build them from source."""
    first = subprocess.run(CREATE_IMAGE, cwd=folder, capture_output=True, text=True, check=False)
    print(first.stdout, first.stderr)
    if first.returncode and "--udebs" in first.stderr:
        build_udebs(folder / "udebs")
        subprocess.run([*CREATE_IMAGE, "--udebs=udebs"], cwd=folder, check=True)
    else:
        assert first.returncode == 0, first.stderr
    assert (folder / "media/installer.iso").is_file()


def test_install(folder):
    """Install from the stick without any input."""
    with running(folder, "install") as machine:
        machine.expect("reboot: Restarting system", minutes=90)


def test_bootstrap(folder, record_testsuite_property):
    """Boot from the stick again, which must start the installed system, and create the cluster."""
    with running(folder, "bootstrap", after="install") as machine:
        machine.expect("Start the installed system.*node1 login:", minutes=15)
        time.sleep(15)  # sshd starts at the same time as the login prompt.
        assert "Secure boot enabled" in machine.output("sudo dmesg")
        subprocess.run([*IN_NAMESPACE, *qemu.MESHCTL, "bootstrap", "topology.yaml", "--yes"], cwd=folder, check=True)
        record_testsuite_property("incus", machine.output("incus --version"))
        assert "1 osds: 1 up" in machine.output("sudo ceph osd stat; sync")


def test_reinstall(folder):
    """Select the installer on the installed machine. It must ask first, and accept only the node's name."""
    with running(folder, "reinstall", after="install") as machine:
        select_installer(machine)
        machine.expect("has already installed a system", minutes=20)
        machine.type("yes\r")
        machine.expect("No disk has been changed", minutes=2)
    assert_unchanged(folder / "reinstall.qcow2")


def test_netboot(folder):
    """Start the installer by PXE on the bootstrapped machine. It must refuse the disk with the OSD."""
    with running(folder, "netboot", after="bootstrap", netboot=True) as machine:
        select_installer(machine)
        machine.expect("contains a Ceph", minutes=40)
    assert_unchanged(folder / "netboot.qcow2")


def select_installer(machine):
    machine.expect("Start the installed system", minutes=5)
    machine.type("i")


def assert_unchanged(disk):
    assert '"depth": 0' not in subprocess.check_output(["qemu-img", "map", "--output=json", disk], text=True)
