"""Choose the pieces of the skipped files and objects that one run compares with their backup."""

import os
import zlib
from collections.abc import Iterator, Mapping
from enum import Enum, auto

from .changes import SEGMENT

Share = Mapping[str, int]
"""The number of `parts` into which the data is divided, and the `part` that this run compares."""


class Verdict(Enum):
    """The results of comparing the files or objects that restic would skip with their last backup."""

    SKIP = auto()
    READ_ALL = auto()
    """A file has changed but kept its size and time, or there is no readable backup to build on."""
    STALE = auto()
    """The content differs although nothing suggests a change, so earlier backups have old content."""


def sampled_ranges(name: str, size: int, share: Share) -> Iterator[tuple[int, int]]:
    """Yield the offset and length of each piece of a file that is in the share. Every byte is in exactly one share."""
    first = zlib.crc32(os.fsencode(name))
    for number, offset in enumerate(range(0, size, SEGMENT), first):
        if number % share["parts"] == share["part"]:
            yield offset, min(SEGMENT, size - offset)
