"""Decide where a backup is written, and which archive of a chain it becomes."""

import re
from pathlib import Path

from meshctl.backup.archives.offsite import Location, RemotePath, location
from meshctl.backup.archives.series import Entry, next_entry, now
from meshctl.errors import UsageError
from meshctl.textfile import check_new
from meshctl.topology import Topology
from meshctl.topology.named_files import named_files

_REMOTE = re.compile(r"-$|[\w.-]+@[\w.-]+:|[a-z][a-z0-9]*:/")
"""The pattern of unsupported destinations: `-` for standard output, scp targets and URLs."""


def new_archive(target: Location | None, topology: Topology, *, volumes: bool) -> tuple[Location, Entry | None]:
    """Return the path of a new archive in a file or directory, and with `volumes` its place in the chain."""
    entry = _next_archive(target or Path(), topology) if volumes else None
    return _file(target, topology, entry), entry


def archive_location(path: Path, topology: Topology | None) -> Location:
    """Convert an archive path from the command line to a local path or an rclone path.

    If the topology sets `backup.rclone_config` and that file exists, rclone reads its remotes from that file.
    """
    files = (one.path for one in (named_files(topology) if topology else ()) if one.key == "backup.rclone_config")
    return location(str(path), next((str(file) for file in files if file.exists()), ""))


def destination(out: Path | None, topology: Topology) -> Location | None:
    """Return the backup destination that `--out` specifies.

    Raises UsageError for `-`, a URL or an scp target, which would otherwise be mistaken for a local file name.
    """
    target = out and archive_location(out, topology)
    if isinstance(target, Path) and _REMOTE.match(str(target)) and not target.is_dir():
        advice = "For S3 or SFTP, create a remote with `rclone config`, and write --out rclone:REMOTE:DIRECTORY."
        raise UsageError(f"--out must be a file, a directory or an rclone remote, not {out}", advice=advice)
    return target


def _file(target: Location | None, topology: Topology, entry: Entry | None) -> Location:
    """Return the path of the new archive.

    A remote directory is created at this point, so that a connection problem is detected before the backup starts.
    """
    if isinstance(target, RemotePath):
        target.mkdir()
        return target / (entry or Entry(topology.cluster, now())).name
    return new_archive_path((target or Path()) / entry.name if entry else target, topology.cluster)


def _next_archive(directory: Location, topology: Topology) -> Entry:
    if isinstance(directory, Path) and not directory.is_dir():
        raise UsageError(
            f"{directory} is not a directory",
            advice="Name an existing directory, because backups are incremental. To save only the configuration in "
            "one file, pass --no-volumes.",
        )
    return next_entry(directory, topology.cluster)


def new_archive_path(out: Path | None, cluster: str) -> Path:
    """Return the path of a new local archive. Raises UsageError if it exists or its directory is missing."""
    name = Entry(cluster, now()).name
    path = out / name if out and out.is_dir() else out or Path(name)
    check_new(path)
    return path
