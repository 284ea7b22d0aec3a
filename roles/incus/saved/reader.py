"""Runs on a host: `python3 - VERB POOL IMAGE WORD…`. Reads an RBD image in parts, and keeps none on the host's disk."""

import base64
import gzip
import json
import struct
import sys
import time
from typing import Any

PART = 16 << 20
"""Bytes that are looked at in one go; a part ends when it has as many."""
SECONDS = 10
"""Or after so long."""

# Incus overlooks snapshots called zombie_…, and deletes them with their image.
_OURS = "zombie_meshctl_"
_NEW = f"{_OURS}new"


def begin(image: Any, base: str) -> str:
    """Take a snapshot. `base` stays in the answer only if that archive has all of this very image."""
    there = [one["name"] for one in image.list_snaps() if one["name"].startswith(_OURS)]
    for name in set(there) - {_snapshot(image, base)}:
        image.remove_snap(name)
    image.create_snap(_NEW)
    image.set_snap(_NEW)
    return json.dumps({"id": image.id(), "size": image.size(), "base": base if _snapshot(image, base) in there else ""})


def part(image: Any, base: str, start: str, end: str) -> str:
    """Where it got to, and what has changed up to there, as `gunzip | rbd import-diff` reads it."""
    since, at, began = _snapshot(image, base) if base else None, int(start), time.monotonic()
    image.set_snap(_NEW)
    found: list[tuple[int, int, bool]] = []
    while at < int(end) and sum(one[1] for one in found) < PART and time.monotonic() - began < SECONDS:
        step = min(PART, int(end) - at)
        image.diff_iterate(at, step, since, lambda *extent: found.append(extent))
        at += step
    records = (struct.pack("<cQQ", b"w", offset, size) + image.read(offset, size) for offset, size, _ in found)
    diff = b"".join([b"rbd diff v1\n", struct.pack("<cQ", b"s", image.size()), *records, b"e"])
    return f"{at} {base64.b64encode(gzip.compress(diff, 1)).decode()}"


def finish(image: Any, stamp: str) -> str:
    """The archive has all of it: the next one may build on this snapshot."""
    image.rename_snap(_NEW, _snapshot(image, stamp))
    return ""


def _snapshot(image: Any, stamp: str) -> str:
    """Copies of an image may have its snapshots, but have another id."""
    return f"{_OURS}{image.id()}_{stamp}"


def main() -> None:
    """One verb."""
    import rados  # type: ignore[import-not-found]  # noqa: PLC0415  (only hosts have it)
    import rbd  # type: ignore[import-not-found]  # noqa: PLC0415  (the same)

    verb, pool, name, *words = sys.argv[1:]
    verbs: dict[str, Any] = {"begin": begin, "part": part, "finish": finish}
    try:
        with (
            rados.Rados(conffile="/etc/ceph/ceph.conf") as ceph,
            ceph.open_ioctx(pool) as objects,
            rbd.Image(objects, name, read_only=verb == "part") as image,
        ):
            sys.stdout.write(verbs[verb](image, *words))
    except (rados.Error, rbd.Error) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
