"""Copy one backup of a repository for the twin, whose hosts can reach no real network."""

import os
import shutil
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

from meshctl.backup.envelope import DamagedError
from meshctl.backup.repository import keys
from meshctl.backup.repository.access import Access
from meshctl.backup.repository.stored import Stored
from meshctl.backup.repository.workers import TaskError, Worker
from meshctl.lab.names import paths


@dataclass(frozen=True)
class RepositoryCopy:
    """A repository, and the directory for its copy, which the twin's hosts get under the same path."""

    access: Access
    at: datetime | None
    directory: Path

    def __str__(self) -> str:
        return str(self.access)

    async def download(self, worker: Worker, saved: Stored, snapshots: Iterable[str]) -> None:
        """Raise DamagedError if the data cannot be read."""
        self.remove()
        try:
            await worker.call("copy_snapshots", directory=str(self.directory), snapshots=[saved.record, *snapshots])
        except TaskError as error:
            raise DamagedError(f"{self} cannot be copied: {error.message}", advice=error.advice) from None
        await keys.copy_passwords(worker, replace(worker.access, location=str(self.directory)))

    def remove(self) -> None:
        if self.directory.exists():
            shutil.rmtree(self.directory)

    def share(self, lab: str, hosts: Iterable[str]) -> None:
        """Link the files into the hosts' root file systems, which takes no space."""
        for host in hosts:
            shutil.copytree(
                self.directory, paths(lab).host(host).upper / self.directory.relative_to("/"), copy_function=os.link
            )
