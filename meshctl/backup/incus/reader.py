"""Read an RBD image in parts without writing to local disk. This runs on a host: `python3 - VERB POOL IMAGE WORD…`."""

import base64
import gzip
import json
import struct
import sys
import time
from typing import Any

PART = 16 << 20
"""The number of bytes scanned in one step, and the amount of changed data at which a diff is returned."""
SECONDS = 10
"""The time limit for collecting the changes of one diff, in seconds."""

GONE = "gone"
"""The output that reports that the requested snapshot has been deleted."""
INCUS = "snapshot_"
"""The name prefix of the RBD snapshots that Incus creates."""

# Incus ignores snapshots called zombie_…, and deletes them with their image.
_OURS = "zombie_meshctl_"
_NEW = f"{_OURS}new"


def begin(image: Any, base: str) -> str:
    """Take a backup snapshot, and return JSON that lists the snapshots to save.

    `base` is the timestamp of the previous archive. The list has the Incus snapshots taken since then, followed by the
    new snapshot. If that archive has no complete backup of this image, all Incus snapshots are listed and the result's
    `base` is empty.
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
    result = {"id": image.id(), "size": new["size"], "base": base if since else "", "snapshots": snapshots}
    return json.dumps({**result, "since": since, "layers": layers})


def part(image: Any, since: str, layer: str, start: str, end: str) -> str:
    """Read the next chunk of changes between the snapshots `since` and `layer`.

    Return the offset at which reading stopped, and the changes in `rbd import-diff` format. The snapshots are given as
    IDs, because they may be renamed during the backup. ID 0 stands for an empty image.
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
    """Rename the snapshot of a completed backup, so that the next incremental backup can start from it."""
    image.rename_snap(_NEW, _snapshot(image, stamp))
    return ""


def _snapshot(image: Any, stamp: str) -> str:
    """Return the name of the RBD snapshot for the backup with the timestamp `stamp`.

    The name includes the image ID, because a copy of an image may inherit the original's snapshots. Earlier meshctl
    releases did not save Incus snapshots and did not use the suffix `_layers`. The suffix therefore prevents an
    incremental backup from being based on one of their archives.
    """
    return f"{_OURS}{image.id()}_{stamp}_layers"


def main() -> None:
    """Open the RBD image and run the verb given on the command line."""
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
