"""Find the labs that a test has started, read their version of Incus, and take them down.

The supervisor of a lab's host inherits the environment of `lab up`. A variable in it therefore tells the labs of one
file from all other labs on the machine.
"""

import re
import subprocess
import sys
from pathlib import Path

from meshctl.lab import plan
from meshctl.lab.names import paths

OWNER = "MESHCTL_TEST_RUN"
_SUPERVISOR = b"meshctl.lab.hosts.supervisor"
_DPKG_STATUS = "var/lib/dpkg/status"
_INCUS_PACKAGE = re.compile(
    r"^Package: incus(?:-base)?\nStatus: \w+ ok installed\n(?:.+\n)*?Version: (?:\d+:)?([\d.]+)", re.MULTILINE
)


def running_labs(owner):
    """Return the names of the labs that have a running host, and were started with this value of `OWNER`."""
    names = set()
    for process in Path("/proc").glob("[0-9]*"):
        try:
            argv = (process / "cmdline").read_bytes().split(b"\0")
            if _SUPERVISOR in argv and f"{OWNER}={owner}".encode() in (process / "environ").read_bytes().split(b"\0"):
                names.add(argv[argv.index(_SUPERVISOR) + 1].decode())
        except OSError:  # The process has just exited, or belongs to another user.
            continue
    return names


def incus_versions(name):
    """Return the versions of Incus that are installed on the lab's container hosts now."""
    files, versions = paths(name), set()
    try:
        lab = plan.load(files.plan)
        for host in lab.hosts if lab else ():
            if not host.kernel:
                versions |= installed_incus(files.host(host.name).upper, lab.image_of(host) / "rootfs")
    except (FileNotFoundError, ValueError):  # The test is removing the lab, or rewriting its plan.
        return set()
    return versions


def installed_incus(upper, image):
    """Return the versions of Incus in dpkg's database. A host has its own copy once it has installed a package."""
    root = upper if (upper / _DPKG_STATUS).exists() else image
    return set(_INCUS_PACKAGE.findall((root / _DPKG_STATUS).read_text()))


def take_down(name):
    """Remove the lab if it exists, and return whether that has succeeded."""
    command = [sys.executable, "-m", "meshctl", f"--lab={name}", "lab", "down", "topologies/triangle.yaml"]
    return subprocess.run(command, stdout=subprocess.DEVNULL, start_new_session=True, check=False).returncode == 0
