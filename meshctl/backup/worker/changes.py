"""Find the segments of an RBD snapshot that have data, and those that differ from an earlier snapshot.

The object map is used only to skip objects that do not exist. Its marks for changed objects (`fast-diff`) are not
trusted, because a rollback replaces them. The OSDs are asked about every other object.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby
from typing import Any

SEGMENT = 4 << 20


def covering(image: Any, unit: int, ranges: Iterable[tuple[int, int]], since: str | None, **how: bool) -> set[int]:
    """Return the numbers of the units in which `diff_iterate` reports anything."""
    found: set[int] = set()

    def add(offset: int, length: int, _exists: object) -> None:
        found.update(range(offset // unit, -(-(offset + length) // unit)))

    for offset, length in ranges:
        image.diff_iterate(offset, min(length, image.size() - offset), since, add, **how)
    return found


def ranges_of(numbers: Iterable[int], unit: int) -> Iterator[tuple[int, int]]:
    for _, pairs in groupby(enumerate(sorted(numbers)), lambda pair: pair[1] - pair[0]):
        run = [number for _, number in pairs]
        yield run[0] * unit, len(run) * unit


def _own_objects(image: Any, unit: int) -> set[int]:
    return covering(image, unit, [(0, image.size())], None, whole_object=True, include_parent=False)


def _unit(image: Any) -> int:
    return max(SEGMENT, int(image.stat()["obj_size"]))


def is_comparable(image: Any, base: Any) -> bool:
    """Return whether the differences can be trusted. If not, the image is read again, which uploads nothing."""
    return bool((image.size(), image.overlap(), image.stripe_count()) == (base.size(), base.overlap(), 1))


def data_segments(image: Any) -> set[int]:
    unit = _unit(image)
    objects = _own_objects(image, unit).union(range(-(-image.overlap() // unit)))
    return covering(image, SEGMENT, ranges_of(objects, unit), None)


def changed_segments(image: Any, base: Any, base_name: str) -> set[int]:
    """Return all segments of each object that was written, discarded or rolled back."""
    unit = _unit(image)
    now, before = _own_objects(image, unit), _own_objects(base, unit)
    objects = (now ^ before) | covering(image, unit, ranges_of(now & before, unit), base_name)
    segments = (number * unit // SEGMENT + part for number in objects for part in range(unit // SEGMENT))
    return {number for number in segments if number * SEGMENT < image.size()}


def estimate_bytes(image: Any, base_name: str | None) -> int:
    """Return about how much a backup reads. Only an image with large objects needs a question to the OSDs for that."""
    found = covering(image, SEGMENT, [(0, image.size())], base_name, whole_object=True)
    if _unit(image) > SEGMENT:  # The segments of an object that were never written are not read.
        found = covering(image, SEGMENT, ranges_of(found, SEGMENT), None)
    return len(found) * SEGMENT


def updated_versions(image: Any, before: Mapping[int, int], changed: set[int], version: int) -> dict[int, int]:
    """Return the version of each segment that has data. It is the id of the RBD snapshot from which it is read."""
    kept = {number: old for number, old in before.items() if number not in changed}
    return kept | dict.fromkeys(covering(image, SEGMENT, ranges_of(changed, SEGMENT), None), version)
