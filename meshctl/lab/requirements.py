"""Check that this machine has the programs for a lab, and enough inotify instances, which all labs share.

The checks run before anything is created. Without a free inotify instance, a host's systemd would only report "Failed
to allocate manager object" and exit.
"""

import os
import shlex
import shutil
import sys
from pathlib import Path

from meshctl.lab.errors import LabError

KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")

# program → Debian package
NEEDED = {
    "mmdebstrap": "mmdebstrap",
    "apt-ftparchive": "apt-utils",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "nft": "nftables",
    "losetup": "mount",
    "nsenter": "util-linux",
    "ssh": "openssh-client",
    "ssh-keygen": "openssh-client",
}

_INOTIFY = "fs.inotify.max_user_instances"
_INOTIFY_LIMIT = Path("/proc/sys", *_INOTIFY.split("."))
_PER_HOST = 10  # up to 8 while a host boots, 5 to 8 afterwards
_ENOUGH = 1024


def check(as_root: str = "") -> None:
    """Raise LabError, with a command that fixes the problem, if this user or machine cannot run a lab."""
    if os.geteuid():
        raise LabError(
            "the lab needs root, because it creates network namespaces, mounts and loop devices",
            advice=f"Run the same command as root: {as_root or _sudo_command()}",
        )
    missing = sorted({package for program, package in NEEDED.items() if not shutil.which(program)})
    if not KEYRING.exists():
        missing.append("debian-archive-keyring")
    if missing:
        raise LabError(
            f"the lab needs packages that are not installed: {', '.join(missing)}",
            advice=f"Install the packages as root: apt-get install -y {' '.join(missing)}",
        )


def _sudo_command() -> str:
    """Return the current command line with sudo and an absolute path, because sudo's PATH lacks ~/.local/bin."""
    script = Path(sys.argv[0])
    program = [sys.executable, "-m", "meshctl"] if script.name == "__main__.py" else [str(script.absolute())]
    return shlex.join(["sudo", *program, *sys.argv[1:]])


def check_limits(hosts: int) -> None:
    """Raise LabError if too few inotify instances are free to start this number of additional hosts."""
    allowed, used, needed = int(_INOTIFY_LIMIT.read_text()), inotify_in_use(), hosts * _PER_HOST
    if used + needed > allowed:
        raise LabError(
            f"{hosts} more hosts need {needed} inotify instances, but root already uses {used} of {allowed}",
            advice=f"Remove another lab, or raise the limit as root: sysctl -w {_INOTIFY}={max(_ENOUGH, 2 * allowed)}",
        )


def inotify_in_use() -> int:
    """Count the inotify instances of root's processes, including the processes of all labs."""
    return sum(_inotify_of_process(process) for process in Path("/proc").glob("[0-9]*"))


def _inotify_of_process(process: Path) -> int:
    try:
        if process.stat().st_uid:
            return 0
        return sum(1 for f in (process / "fd").iterdir() if str(f.readlink()) == "anon_inode:inotify")
    except OSError:  # The process has exited.
        return 0
