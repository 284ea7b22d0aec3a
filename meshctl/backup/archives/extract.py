"""The `extract` command, which copies a file, S3 object or disk out of a backup without contacting any host."""

import gzip
import io
import json
import posixpath
import shutil
import tarfile
import tempfile
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from meshctl.backup.archives import disk_files
from meshctl.backup.archives import streams as archived
from meshctl.backup.archives.archive import compressed_members
from meshctl.backup.archives.offsite import Location
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.incus import layers
from meshctl.backup.incus.catalog import Item
from meshctl.backup.locating import export_name, image_of, is_disk, locate
from meshctl.backup.restore_marks import CEPHFS
from meshctl.backup.worker.objects import HEADER
from meshctl.contract.backup import Saved
from meshctl.errors import UsageError


@dataclass(frozen=True)
class Extraction:
    """The inputs of `meshctl extract`: incremental archives, oldest first, and a directory for temporary files."""

    files: Sequence[Location]
    chain: Sequence[Saved]
    envelope: Envelope
    scratch: Path
    incomplete: DamagedError | None = None
    """The error that explains missing data, if the newest archive is incomplete."""

    def extract(self, name: str, path: str, out: IO[bytes]) -> None:
        """Write a file to `out`, or the whole disk if `path` is empty.

        Raises UsageError if the backup does not contain the file or disk, and DamagedError if the reason may be that
        the backup is incomplete.
        """
        source, inside = locate(self.chain[-1], name, path, self.incomplete)
        if isinstance(source, Item):
            self._from_item(source, inside, out)
        elif not self._from_streams(source, f".{inside}" if source.startswith(CEPHFS) else inside, out):
            raise UsageError(f"{name} has no {path} in this archive", advice="An older archive may have it.")

    def _from_item(self, item: Item, path: str, out: IO[bytes]) -> None:
        inside = f"/rootfs{path}" if item.body["type"] == "container" else path
        advice = "Specify a regular file, not a directory or a link."
        if not is_disk(item, self.chain[-1]):
            found = self._from_streams(item.export, f"backup/{export_name(item)}{inside}", out)
        elif not path:
            found = self._disk(item, out)
        else:
            with tempfile.TemporaryFile(dir=self.scratch) as disk:
                found = self._disk(item, disk) and disk_files.copy_file(disk, inside, out, self.scratch)
            advice += " For LVM or a file system other than ext4, omit the path to extract the whole disk."
        if not found:
            raise UsageError(f"the {item} has no file {path} in this archive", advice=advice)

    def _disk(self, item: Item, disk: IO[bytes]) -> bool:
        if item.export in archived.directories(self.chain[-1]):
            return self._from_streams(item.export, f"backup/{export_name(item)}.img", disk)
        images = [layers.images(one) for one in self.chain]
        image = image_of(item, self.chain[-1])
        if (first := layers.newest_full_backup(images, image)) is None:
            raise UsageError(
                f"a base archive of this backup has no data for the {item}", advice="Use an older archive."
            )
        for file in self.files[first:]:
            for content in self._parts(file, image.folder):
                disk_files.apply_diff(disk, content)
        return True

    def _from_streams(self, directory: str, member: str, out: IO[bytes]) -> bool:
        """Copy the newest version of a file, unless a newer archive lists it as deleted. Return whether it exists."""
        for number in reversed(range(archived.first(self.chain, directory), len(self.chain))):
            if self._from_stream(self.files[number], directory, member, out):
                return True
            if member.encode(errors="surrogateescape") in archived.removed(self.chain[number], directory).split(b"\0"):
                break
        return False

    def _from_stream(self, file: Location, directory: str, member: str, out: IO[bytes]) -> bool:
        with (
            closing(self._parts(file, directory)) as parts,
            gzip.GzipFile(fileobj=io.BufferedReader(_Joined(parts)), mode="rb") as plain,
            tarfile.open(fileobj=plain, mode="r|") as tar,
        ):
            info = next((one for one in tar if _name(one) == member), None)
            if info and info.isreg() and (content := tar.extractfile(info)):
                shutil.copyfileobj(content, out)
                return True
        if info and not info.islnk():
            what = f"a link to {info.linkname}" if info.issym() else "not a regular file"
            raise UsageError(f"{posixpath.basename(member)} is {what}", advice="Specify a regular file.")
        return info is not None and self._from_stream(file, directory, info.linkname, out)

    def _parts(self, file: Location, directory: str) -> Generator[bytes, None, None]:
        return (
            content for name, content in compressed_members(file, self.envelope) if name.rpartition("/")[0] == directory
        )


def _name(member: tarfile.TarInfo) -> str:
    """Return the file name of a tar member, or its S3 key if the member is an S3 object."""
    return str(json.loads(member.pax_headers[HEADER])[0]) if HEADER in member.pax_headers else member.name


class _Joined(io.RawIOBase):
    """A readable stream that concatenates a sequence of byte strings."""

    def __init__(self, parts: Iterator[bytes]) -> None:
        self._parts, self._part = parts, io.BytesIO()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (count := self._part.readinto(buffer)) and (part := next(self._parts, None)) is not None:
            self._part = io.BytesIO(part)
        return count
