"""The layout of a disk in a restic snapshot.

size                 the size of the disk in bytes
versions.json        the version of each segment that has data
DIRECTORY/NUMBER     the 4 MiB at NUMBER times that size; a missing segment has only zeros
"""

import io
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import IO, Any

from .changes import SEGMENT

VERSIONS = "/versions.json"
_PER_DIRECTORY = 256


def _path(number: int) -> str:
    return f"{number // _PER_DIRECTORY}/{number}"


@dataclass
class Segments:
    """An RBD snapshot as the files that restic saves. `version` is its id."""

    image: Any
    version: int
    versions: Mapping[int, int]

    @cached_property
    def _small(self) -> dict[str, bytes]:
        return {"/size": b"%d\n" % self.image.size(), VERSIONS: json.dumps(sorted(self.versions.items())).encode()}

    def paths(self) -> Iterator[str]:
        yield from self._small
        yield from (f"/{_path(number)}" for number in self.versions)

    def describe(self, path: str) -> tuple[int, int]:
        if path in self._small:
            return len(self._small[path]), self.version
        number = int(path.rpartition("/")[2])
        return min(SEGMENT, self.image.size() - number * SEGMENT), self.versions[number]

    def open(self, path: str) -> IO[bytes]:
        return io.BytesIO(self._small.get(path) or read_segment(self.image, int(path.rpartition("/")[2])))


def read_segment(image: Any, number: int) -> bytes:
    return bytes(image.read(number * SEGMENT, min(SEGMENT, image.size() - number * SEGMENT)))


class StoredDisk:
    """A disk in a mounted repository. A segment that is listed but cannot be read raises OSError."""

    def __init__(self, directory: Path) -> None:
        self._directory, self.size = directory, int((directory / "size").read_text())
        self.versions: dict[int, int] = dict(json.loads((directory / VERSIONS[1:]).read_text()))

    def segment(self, number: int) -> bytes:
        return self.read(number * SEGMENT, SEGMENT)

    def read(self, offset: int, length: int) -> bytes:
        parts, end = [], min(self.size, offset + length)
        while offset < end:
            number, start = divmod(offset, SEGMENT)
            parts.append(self._read_part(number, start, min(end - offset, SEGMENT - start)))
            offset += len(parts[-1])
        return b"".join(parts)

    def _read_part(self, number: int, start: int, length: int) -> bytes:
        if number not in self.versions:
            return bytes(length)
        with (self._directory / _path(number)).open("rb") as file:
            file.seek(start)
            if len(data := file.read(length)) != length:
                raise OSError(f"the segment {number} is truncated in the repository")
        return data
