"""Newer versions of everything, offered to a lab's hosts: served from a folder of each."""

import asyncio
import shutil
from dataclasses import dataclass
from pathlib import Path

from meshctl.lab.hosts.machines import leader
from meshctl.lab.image.build import ensure
from meshctl.lab.releases import BACKPORTS
from tests.lab.conftest import Lab
from tests.lab.repacked import SOURCES, repository
from tests.lab.steps import NODES

LISTED = "etc/apt/sources.list.d/newer.list"


@dataclass(frozen=True)
class Newer:
    """A repository on this machine; package → version."""

    folder: Path
    versions: dict[str, str]

    @classmethod
    def made(cls, folder: Path, suffix: str, sources: tuple[str, ...] = SOURCES, release: str = BACKPORTS) -> "Newer":
        """From what the lab's image has installed. A suffix that sorts later is newer than an earlier one."""
        return cls(folder, repository(asyncio.run(ensure("full", print, release)) / "rootfs", folder, suffix, sources))

    def offer(self, lab: Lab, *nodes: str) -> None:
        """Give it to these hosts, in the place of what they were offered before; to all when none is named."""
        for node in nodes or NODES:
            root = Path(f"/proc/{leader(lab.name, node)}/root")
            place = root / "srv/newer"
            shutil.rmtree(place, ignore_errors=True)
            shutil.copytree(self.folder, place)
            (root / LISTED).write_text("deb [trusted=yes] file:/srv/newer ./\n")
