"""Try what a lab needs of the kernel. Root in a restricted container has all programs, but may not use them."""

import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.lab import requirements
from meshctl.lab.errors import LabError
from meshctl.lab.names import IMAGES, LABS

PROBES = {
    "create namespaces": "unshare --mount --net --pid --fork true",
    "mount overlayfs": "mkdir a b c && unshare --mount mount -t overlay -o lowerdir=a,upperdir=b,workdir=c overlay a",
    "create cgroups": 'top=$(findmnt -fnro TARGET -t cgroup2) && rmdir "$(mktemp -d -p "$top")"',
    "attach loop devices": 'truncate -s 1M disk && device=$(losetup --find --show disk) && losetup -d "$device"',
}
FREE = 5 << 30
"""The bytes that an image and a new cluster need."""
WITHOUT_LAB = "These work without a lab: `make test-unit`, and `meshctl init`, `validate`, `render` and `graph`."


def check(probes: Mapping[str, str] = PROBES, places: tuple[Path, ...] = (LABS, IMAGES), free: int = FREE) -> None:
    """Raise LabError with everything that is missing. The probes run in the first of the `places`."""
    try:
        for place in places:
            place.mkdir(parents=True, exist_ok=True)
            if (found := shutil.disk_usage(place).free) < free:
                what = f"the lab needs {free >> 30} GiB in {place}, but {found / 2**30:.1f} GiB are free"
                raise LabError(what, advice=f"Free some space. Old images in {IMAGES} can go while no lab is up.")
        with TemporaryDirectory(dir=places[0], prefix=".probe") as scratch:
            faults = [f"{name} ({error})" for name, script in probes.items() if (error := _failure(script, scratch))]
    except OSError as failure:
        faults = [f"write to {failure.filename} ({failure.strerror})"]
    if faults:
        advice = "Use a virtual machine, or a privileged container with a volume at /var/lib/meshctl."
        raise LabError(f"this machine cannot run a lab, because it cannot {', nor '.join(faults)}", advice=advice)


def _failure(script: str, directory: str) -> str:
    argv = ["timeout", "60", "sh", "-c", script]
    done = subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)
    return (done.stderr.strip().partition("\n")[0] or "it is unavailable") if done.returncode else ""


if __name__ == "__main__":  # The Makefile asks whether it can use a lab.
    try:
        requirements.check(as_root="sudo make " + " ".join(sys.argv[1:]))
        check()
    except LabError as reason:
        sys.exit(f"No lab: {reason}.\n{reason.advice}\n{WITHOUT_LAB}")
