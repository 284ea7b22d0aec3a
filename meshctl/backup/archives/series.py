"""Name the backup archives in a directory, track which archives depend on each other, and delete old archives.

The file name of an incremental archive identifies the archive that it is based on. The name must hold this information,
because the machine that writes the archives cannot decrypt them to look inside.

NAME-STAMP.tar.age               a backup without volumes
NAME-STAMP.full.tar.age          a full backup of all volumes
NAME-STAMP.after-STAMP.tar.age   the changes to the volumes since the archive with the second timestamp
.NAME-STAMP.size                 the original size of an archive with volumes
.NAME-STAMP.without              the kinds of data that `--without` has excluded from it, as a JSON list
ARCHIVE.incomplete               a mark that the archive of this name lacks data
"""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache, partial

from meshctl.backup.archives.offsite import Location, reading, size_of
from meshctl.errors import MeshctlError

LONGEST = 7
"""The maximum length of a chain of incremental archives. A damaged archive makes all later ones unusable."""

_AGE = b"age-encryption.org/v1\n"
_INCOMPLETE = ".incomplete"
_STAMP = r"\d{8}T\d{6}Z"
_NAME = re.compile(rf"([^.]+)-({_STAMP})(\.full|\.after-({_STAMP}))?\.tar\.age")


@dataclass(frozen=True, slots=True)
class Entry:
    """A backup archive. For an incremental archive, `base` is the timestamp of the archive that it is based on."""

    cluster: str
    stamp: str
    volumes: bool = False
    base: str = ""

    @property
    def name(self) -> str:
        """The file name of the archive."""
        kind = f".after-{self.base}" if self.base else ".full" if self.volumes else ""
        return f"{self.cluster}-{self.stamp}{kind}.tar.age"

    @property
    def size_record(self) -> str:
        """The name of the file that records the size of the archive."""
        return f".{self.cluster}-{self.stamp}.size"

    @property
    def exclusion_record(self) -> str:
        """The name of the file that records which kinds of data were excluded from the archive."""
        return f".{self.cluster}-{self.stamp}.without"

    @property
    def incomplete_mark(self) -> str:
        """The name of the file that exists if the archive is incomplete."""
        return f"{self.name}{_INCOMPLETE}"


def now() -> str:
    """Return the timestamp for a new archive."""
    return stamp_of(datetime.now(UTC))


def stamp_of(time: datetime) -> str:
    return f"{time:%Y%m%dT%H%M%SZ}"


def entries(folder: Location, cluster: str) -> dict[str, Entry]:
    """Return the cluster's archives in a directory, keyed by timestamp, oldest first."""
    found = map(_NAME.fullmatch, sorted(file.name for file in folder.glob("*.tar.age")))
    return {one[2]: Entry(cluster, one[2], bool(one[3]), one[4] or "") for one in found if one and one[1] == cluster}


def next_entry(folder: Location, cluster: str) -> Entry:
    """Return the entry for the next backup archive that includes volumes.

    The next archive is incremental if the newest archive and all archives that it is based on are intact, and if that
    chain is not too long. Otherwise the next archive is a full backup.
    """
    archives = entries(folder, cluster)
    newest = max((stamp for stamp, entry in archives.items() if entry.volumes), default="")
    chain = _chain(archives, newest)
    incremental = (
        0 < len(chain) < LONGEST and not chain[-1].base and all(_looks_intact(folder, entry) for entry in chain)
    )
    return Entry(cluster, now(), volumes=True, base=newest if incremental else "")


def record_size(folder: Location, entry: Entry) -> None:
    """Record the size of an archive that was just written. Raises MeshctlError when that fails."""
    try:
        (folder / entry.size_record).write_text(f"{size_of(folder / entry.name)}\n")
    except OSError as error:
        raise MeshctlError(f"{folder / entry.size_record} cannot be written: {error.strerror}") from error


def record_exclusions(folder: Location, entry: Entry, without: Collection[str]) -> None:
    """Record which kinds of data were excluded from an archive, even if none were. Raises MeshctlError on failure."""
    record = folder / entry.exclusion_record
    try:
        record.write_text(f"{json.dumps(sorted(without))}\n")
    except OSError as error:
        raise MeshctlError(f"{record} cannot be written: {error.strerror}") from error


def _exclusions(folder: Location, entry: Entry) -> frozenset[str] | None:
    """Return the kinds of data that an archive excludes, or None without a readable record, as up to version 0.3.0."""
    record = folder / entry.exclusion_record
    try:
        return frozenset(json.loads(record.read_bytes())) if record.exists() else None
    except (OSError, ValueError, TypeError):
        return None


def mark_incomplete(archive: Location) -> None:
    """Mark an archive of a series as incomplete. Raises MeshctlError when that fails."""
    if _NAME.fullmatch(archive.name):
        mark = archive.with_name(f"{archive.name}{_INCOMPLETE}")
        try:
            mark.write_text("This archive is incomplete. `meshctl backup --verify` lists what it lacks.\n")
        except OSError as error:
            raise MeshctlError(f"{mark} cannot be written: {error.strerror}") from error


def complete_entries(folder: Location, archives: dict[str, Entry]) -> Iterator[Entry]:
    """Yield the archives that are not marked as incomplete and whose whole chain looks intact, newest first.

    A base archive may be incomplete, because the next backup saves in full whatever its base lacks.
    """
    marks = {file.name for file in folder.glob(f"*{_INCOMPLETE}")}
    looks_intact = cache(partial(_looks_intact, folder))
    for stamp, entry in reversed(archives.items()):
        chain = _chain(archives, stamp)
        if entry.incomplete_mark not in marks and not chain[-1].base and all(map(looks_intact, chain)):
            yield entry


def _looks_intact(directory: Location, entry: Entry) -> bool:
    """Return whether an archive has a valid header and its recorded size, without decrypting the archive.

    Earlier meshctl releases did not record the size, so only the header of their archives is checked.
    """
    archive, record = directory / entry.name, directory / entry.size_record
    try:
        with reading(archive) as stream:
            encrypted = stream.read(len(_AGE)) == _AGE
        return encrypted and (not record.exists() or record.read_bytes().strip() == b"%d" % size_of(archive))
    except OSError:  # a new full archive depends on nothing
        return False


def surplus(folder: Location, cluster: str, keep: int) -> list[Location]:
    """Return the files of the archives that may be deleted.

    An archive is retained until `keep` newer complete archives hold all the kinds of data that it holds. The archives
    that a retained archive is based on are retained too.
    """
    archives = entries(folder, cluster)
    needed: set[Entry] = set()
    for entry in _retained_entries(folder, archives, keep):
        needed.update(_chain(archives, entry.stamp))
    files = []
    for entry in archives.values():
        if entry not in needed:
            files += _files_of(folder, entry)
    return files


def _retained_entries(folder: Location, archives: dict[str, Entry], keep: int) -> Iterator[Entry]:
    """Yield the archives that fewer than `keep` complete ones replace."""
    complete = list(complete_entries(folder, archives))
    exclusions = {entry: _exclusions(folder, entry) for entry in archives.values() if entry.volumes}
    for old in archives.values():
        replacements = [new for new in complete if _replaces(new, old, exclusions)]
        if len(replacements) < keep:
            yield old


def _replaces(new: Entry, old: Entry, exclusions: Mapping[Entry, frozenset[str] | None]) -> bool:
    """Return whether an archive is newer than another, and holds every kind of data that the other may hold."""
    if new.stamp <= old.stamp:
        return False
    if not old.volumes:
        return True
    excluded_from_new = exclusions.get(new)
    if excluded_from_new is None:  # An archive without volumes, or without a record, may lack any kind of data.
        return False
    excluded_from_old = exclusions[old] or frozenset()  # Without a record, it may hold every kind.
    return excluded_from_new <= excluded_from_old


def _files_of(folder: Location, entry: Entry) -> list[Location]:
    """Return an archive with the marks and records that it has."""
    names = (entry.incomplete_mark, entry.name, entry.size_record, entry.exclusion_record)
    return [folder / name for name in names if (folder / name).exists()]


def prune(folder: Location, cluster: str, keep: int) -> list[Location]:
    """Delete the archives that are no longer retained, and return the deleted files.

    Newer archives are deleted first, so that an interruption never leaves an incremental archive without its base.
    """
    files = surplus(folder, cluster, keep)[::-1]
    for file in files:
        try:
            file.unlink()
        except OSError as error:
            raise MeshctlError(f"{file} cannot be deleted: {error.strerror}") from error
    return files


def _chain(there: dict[str, Entry], stamp: str) -> list[Entry]:
    """Return an archive and its base archives, newest first, stopping at the first missing archive."""
    found: list[Entry] = []
    while stamp in there and there[stamp] not in found:
        found.append(there[stamp])
        stamp = there[stamp].base
    return found
