"""Open one backup of a repository. It has the same index files as an archive, so both are restored by one plan."""

import json
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from meshctl.backup.archives.archive import Contents
from meshctl.backup.envelope import DamagedError
from meshctl.contract.backup import Saved
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.apt.distributions import RCLONE, RESTIC
from meshctl.services.apt.software import install_for_section

from . import configuration, keys
from .access import Access
from .inventory import Inventory, Point
from .workers import TaskError, Worker

SNAPSHOTS = "snapshots.json"
"""The file that maps each directory of an archive to the snapshots that take its place."""


@dataclass(frozen=True, slots=True)
class Stored(Saved):
    """A backup whose data stays in the repository until a worker reads it."""

    access: Access
    point: Point
    record: str
    contents: Contents
    snapshots: Mapping[str, Sequence[str]]
    sizes: Mapping[str, int]
    """The bytes of data on each disk."""

    @asynccontextmanager
    async def reader(self, cluster: Cluster, host: Host) -> AsyncIterator[Worker]:
        await install_for_section(host, cluster, "backup", packages(self.access))
        async with Worker(host, self.access).running() as worker:
            await keys.restic_version(worker)
            if await keys.probe(worker, self.access) is not keys.Found.OPENED:
                advice = "The hosts read the repository themselves. Mount it on all of them, or name its server."
                raise HostError(host.name, f"this host does not find the repository {self.access}", advice=advice)
            yield worker

    async def pipe(self, cluster: Cluster, host: Host, directory: str, argv: Sequence[str]) -> None:
        """Pass a saved stream to a command on a host."""
        async with self.reader(cluster, host) as worker:
            await worker.call("load_stream", snapshot=self.snapshots[directory][0], argv=argv)

    @property
    def incomplete(self) -> DamagedError | None:
        advice = "Name each missing guest with --only, which selects its own newest backup."
        return (
            DamagedError(f"the backup of {self.point} is incomplete", advice=advice) if self.contents.missing else None
        )


def packages(destination: Access | str) -> list[str]:
    if str(destination).startswith("restic:rclone:"):
        return [*RESTIC, RCLONE]
    return list(RESTIC)


async def _read_record(worker: Worker, point: Point) -> tuple[str, bytes]:
    """Return the id and the content of the first copy of the configuration that is intact."""
    errors = []
    for record in point.records:
        try:
            return record.id, await worker.restic("dump", "--no-lock", record.id, configuration.FILE)
        except TaskError as error:
            errors.append(error.message)
    advice = "Choose an earlier backup with --at, or run `meshctl repository repair`."
    raise DamagedError(f"the backup of {point} cannot be read: {errors[0]}", advice=advice)


async def open_point(worker: Worker, inventory: Inventory, identity: Path | None, point: Point) -> Stored:
    """Decrypt the record of a backup, and leave out the index files of data that has been pruned."""
    record, sealed = await _read_record(worker, point)
    contents, files = configuration.unseal(sealed, identity, f"the backup of {point}")
    listed, present = json.loads(files[SNAPSHOTS]), {name for own in point.guests.values() for name in own}
    snapshots = {
        part: [inventory.snapshots[one].id for one in own] for part, own in listed.items() if present >= {*own}
    }
    pruned = listed.keys() - snapshots.keys()
    files = {name: data for name, data in files.items() if name.rpartition("/")[0] not in pruned}
    if point.pruned:
        lost = f"the data of {', '.join(one or 'the images' for one in point.pruned)} is no longer in the repository"
        contents = replace(contents, missing=(*contents.missing, lost))

    async def parts() -> AsyncIterator[tuple[str, bytes]]:
        for name in (name for name in files if name.endswith(".gz")):
            yield name, files[name]

    sizes = {part: int(inventory.snapshots[listed[part][-1]].value("bytes") or 0) for part in snapshots}
    return Stored(files, parts, worker.access, point, record, contents, snapshots, sizes)
