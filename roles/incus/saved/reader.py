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

GONE = "gone"
"""The answer for a part of a snapshot that was deleted meanwhile."""
INCUS = "snapshot_"
"""How the names of Incus' snapshots begin."""

# Incus overlooks snapshots called zombie_…, and deletes them with their image.
_OURS = "zombie_meshctl_"
_NEW = f"{_OURS}new"


def begin(image: Any, base: str) -> str:
    """Take a snapshot, and list the layers to save: Incus' snapshots since the base, then the new one.

    `base` stays in the answer only if that archive has all of this very image.
    """
    for one in [one for one in image.list_snaps() if one["name"].startswith(_OURS)]:
        if one["name"] != _snapshot(image, base):
            image.remove_snap(one["name"])
    image.create_snap(_NEW)
    listed = {one["name"]: one for one in image.list_snaps()}
    since, new = listed.get(_snapshot(image, base), {"id": 0})["id"], listed[_NEW]
    incus = {name: one for name, one in listed.items() if name.startswith(INCUS) and one["id"] < new["id"]}
    layers = sorted((one["id"], one["size"]) for one in (*incus.values(), new) if one["id"] > since)
    snapshots = {str(one["id"]): name.removeprefix(INCUS) for name, one in incus.items()}
    told = {"id": image.id(), "size": new["size"], "base": base if since else "", "snapshots": snapshots}
    return json.dumps({**told, "since": since, "layers": layers})


def part(image: Any, since: str, layer: str, start: str, end: str) -> str:
    """Return where it got to, and what changed between two snapshots up to there, as `rbd import-diff` reads it.

    Snapshots are named by their ids, because they may be renamed meanwhile; 0 is the empty image.
    """
    names = {0: None, **{one["id"]: one["name"] for one in image.list_snaps()}}
    if not {int(since), int(layer)} <= names.keys():
        return GONE
    image.set_snap(names[int(layer)])
    at, began = int(start), time.monotonic()
    found: list[tuple[int, int, bool]] = []
    while at < int(end) and sum(one[1] for one in found) < PART and time.monotonic() - began < SECONDS:
        step = min(PART, int(end) - at)
        image.diff_iterate(at, step, names[int(since)], lambda *extent: found.append(extent))
        at += step
    records = (struct.pack("<cQQ", b"w", offset, size) + image.read(offset, size) for offset, size, _ in found)
    return f"{at} {base64.b64encode(diff(image.size(), *records)).decode()}"


def diff(size: int, *records: bytes, snapshot: str = "") -> bytes:
    """Return a compressed diff that gives the image this size, writes the records, and then creates the snapshot."""
    named = struct.pack("<cI", b"t", len(snapshot)) + snapshot.encode() if snapshot else b""
    return gzip.compress(b"".join([b"rbd diff v1\n", named, struct.pack("<cQ", b"s", size), *records, b"e"]), 1)


def finish(image: Any, stamp: str) -> str:
    """The archive has all of it: the next one may build on this snapshot."""
    image.rename_snap(_NEW, _snapshot(image, stamp))
    return ""


def _snapshot(image: Any, stamp: str) -> str:
    """Copies of an image may have its snapshots, but have another id.

    The names of earlier releases lack the ending, so that nothing builds on their archives, which have no snapshots.
    """
    return f"{_OURS}{image.id()}_{stamp}_layers"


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
