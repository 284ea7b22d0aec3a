"""Check which hosts of a lab can boot their own kernel."""

import shutil
from collections.abc import Collection, Mapping

from meshctl.lab.errors import LabError
from meshctl.lab.image.recipe import RUNS_VMS
from meshctl.lab.releases import NEWEST, RELEASES

_OTHER_IMAGES = {
    "bare": "Use --image full.",
    "pc": "Omit --pc or --kernel.",
    "monitored": "Delete `monitoring`, `ups` and `floating` from the topology, or omit --kernel.",
}


def check(hosts: Collection[str], releases: Mapping[str, str], image_name: str) -> None:
    """Raise LabError unless the given hosts can boot their own kernel. `releases` has the release of every host."""
    for host in sorted(hosts):
        if host not in releases:
            known = ", ".join(releases)
            raise LabError(f"the topology has no host {host}", advice=f"The topology's hosts are {known}.")
        if releases[host] == "bookworm":
            raise LabError(
                f"{host} can have its own kernel only with Debian 13 or later, not {RELEASES[releases[host]].title}",
                advice=f"Use --release {host}={NEWEST}, or omit --kernel.",
            )
        if image_name in _OTHER_IMAGES:
            raise LabError(
                f"{host} cannot have its own kernel in a lab whose hosts install packages",
                advice=_OTHER_IMAGES[image_name],
            )
    if hosts:
        _check_machine()


def _check_machine() -> None:
    if not RUNS_VMS:
        raise LabError("a host with its own kernel needs an x86-64 machine", advice="Omit --kernel.")
    if not shutil.which("mkfs.ext4"):
        raise LabError(
            "a host with its own kernel needs a package that is not installed: e2fsprogs",
            advice="Install the package as root: apt-get install -y e2fsprogs",
        )
