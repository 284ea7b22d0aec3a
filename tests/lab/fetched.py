"""Packages that no image has, for a lab's hosts: fetched by this machine, with all that they need."""

import asyncio
import subprocess
from pathlib import Path

from meshctl.lab.image import mirror
from meshctl.lab.image.recipe import RELEASE


def fetch(rootfs: Path, folder: Path, *packages: str, release: str = RELEASE, backports: bool = False) -> list[Path]:
    """Download them for a host that has what this root has."""
    for part in ("lists/partial", "archives/partial"):
        (folder / part).mkdir(parents=True)
    listed, options = folder / "sources.list", folder / "apt.conf"
    sources = asyncio.run(mirror.sources(release))
    main = [line for line in sources.splitlines() if backports and line.endswith(f" {release} main")]
    listed.write_text(sources + "".join(f"{line.removesuffix(' main')}-backports main\n" for line in main))
    own = {
        "APT::Default-Release": f"{release}-backports" if backports else "",
        "Dir::Etc::sourcelist": listed,
        "Dir::Etc::sourceparts": "/dev/null",
        "Dir::Etc::preferencesparts": "/dev/null",
        "Dir::State::lists": folder / "lists",
        "Dir::State::status": rootfs / "var/lib/dpkg/status",
        "Dir::Cache": folder,
        "APT::Sandbox::User": "root",  # the folder is closed to others
        "Debug::NoLocking": "true",  # The image is only read, at times by two tests.
    }
    given = "".join(f'{name} "{value}";\n' for name, value in own.items())
    options.write_text(asyncio.run(mirror.proxy_options()) + given)
    again = [] if release == RELEASE else ["--reinstall"]
    for words in (["update"], ["-y", "-d", "--no-install-recommends", *again, "install", *packages]):
        subprocess.run(["apt-get", "-q", "-c", options, *words], check=True, stdout=subprocess.DEVNULL)
    return sorted((folder / "archives").glob("*.deb"))
