"""Start emulated machines for the tests of the stock host, the installer and the ordinary machine."""

import shutil
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
MARKS = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating, pytest.mark.alone]
"""The markers of a file whose tests run on an emulated host."""

FIRMWARE = Path("/usr/share/OVMF")
# An Intel model would need page table isolation, which is slow here. The firmware can hang without RDRAND.
CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand"
MESHCTL = ("env", f"PYTHONPATH={ROOT}", sys.executable, "-m", "meshctl", "--state-dir=state", "--ssh-config=none")
"""The command that runs meshctl in a machine's directory."""

BOOT_SECONDS = 1200
COMMAND_SECONDS = 900
HAS_STARTED = "systemctl is-system-running --wait | grep -xE 'running|degraded'"
SSH = ("ssh", "-F", "none", "-i", "key", "-o", "BatchMode=yes", "-o", "ConnectTimeout=60", "-o", "LogLevel=ERROR")
SSH += ("-o", "ServerAliveInterval=60")
ANY_HOST_KEY = ("-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null")


def empty_directory(path):
    """Create the directory, and delete what an earlier run has left in it."""
    subprocess.run(["rm", "--recursive", "--force", "--one-file-system", path], check=True)
    path.mkdir(parents=True)
    return path


def create_key(folder):
    """Create the SSH key `key` in the folder, and return its public half."""
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    return (folder / "key.pub").read_text()


def copy_kernel(root, folder):
    """Copy a system's kernel and initramfs to the folder, so that QEMU can boot them without a boot loader."""
    for name in ("vmlinuz", "initrd.img"):
        (file,) = (root / "boot").glob(f"{name}-*")
        shutil.copyfile(file, folder / name)


def create_overlay(overlay, backing, backing_format):
    options = ["-q", "-f", "qcow2", "-b", backing, "-F", backing_format]
    subprocess.run(["qemu-img", "create", *options, overlay], check=True)


@contextmanager
def network_namespace(name, commands):
    """Create a namespace, configure it with these commands of `ip`, and yield the prefix that runs a program in it."""
    subprocess.run(["ip", "netns", "add", name], check=True)
    try:
        subprocess.run(["ip", "-netns", name, "-batch", "-"], input=commands, text=True, check=True)
        yield ("ip", "netns", "exec", name)
    finally:
        subprocess.run(["ip", "netns", "delete", name], check=True)


@contextmanager
def started(folder, options, prefix=()):
    """Run QEMU in the folder until the end of the block. It also ends if pytest is killed."""
    argv = [*prefix, "setpriv", "--pdeathsig=KILL", "qemu-system-x86_64", "-display", "none", *options]
    # In its own session, QEMU gets its own share of the CPU (sched(7), "The autogroup feature").
    with subprocess.Popen(argv, cwd=folder, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            yield process
        finally:
            process.terminate()


@dataclass
class Machine:
    """A running machine. Its disks, its console's log and the SSH key are in `folder`."""

    folder: Path
    qemu: subprocess.Popen
    login: tuple[str, ...]
    """The ssh command that logs in."""

    def ssh(self, command, *, given="", seconds=COMMAND_SECONDS, check=True):
        """Run a shell command in the C locale, and return the completed process."""
        argv = [*self.login, f"export LC_ALL=C; {command}"]
        result = subprocess.run(
            argv, cwd=self.folder, input=given, capture_output=True, text=True, timeout=seconds, check=False
        )
        assert not (check and result.returncode), f"`{command}` failed: {result.stdout}{result.stderr}"
        return result

    def output(self, command):
        return self.ssh(command).stdout.strip()

    def wait_for(self, command, seconds):
        """Repeat a shell command until it succeeds, and return its output."""
        deadline = time.monotonic() + seconds
        while (result := self.ssh(command, check=False)).returncode:
            assert self.qemu.poll() is None, f"QEMU has exited; see the console's log in {self.folder}"
            assert time.monotonic() < deadline, f"`{command}` still fails after {seconds} s: {result.stderr}"
            time.sleep(5)
        return result.stdout.strip()
