"""Decide where a backup is written, and which archive of a chain it becomes."""

import re
from pathlib import Path

from meshctl.backup.archives.offsite import Location, RemotePath, location
from meshctl.backup.archives.series import Entry, next_entry, now
from meshctl.backup.host_keys import require_host_key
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

    rclone uses the files that `backup.rclone_config` and `backup.known_hosts` name, if they exist. Raises UsageError
    for an SFTP remote without a host key.
    """
    files = {one.key: str(one.path) for one in (named_files(topology) if topology else ()) if one.path.exists()}
    config = files.get("backup.rclone_config", "")
    found = location(str(path), config, files.get("backup.known_hosts", "") if config else "")
    if isinstance(found, RemotePath) and not found.known_hosts:
        require_host_key(found.configured_remotes(), found.remote, topology)
    return found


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
