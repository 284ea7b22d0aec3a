"""Tell apart the guests that have had one name, such as a deleted instance and the empty one that took its place."""

from collections.abc import Sequence

from .inventory import Inventory, Point, Snapshot

_INSTANCE_DISKS = ("container_", "virtual-machine_")


def series_by_identity(inventory: Inventory, guest: str) -> list[list[Point]]:
    """Return the backups of a name, newest first, in one list for each guest that has had it.

    A backup without an identity belongs to the same guest as the next newer one.
    """
    series: list[list[Point]] = []
    current: set[str] = set()
    for point in inventory.points:
        if guest not in point.guests:
            continue
        identity = _identity([inventory.snapshots[name] for name in point.guests[guest]])
        if not series or (identity and current and identity != current):
            series.append([])
        series[-1].append(point)
        current = identity or current
    return series


def _identity(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return what identifies a guest. For an instance, the volumes that are attached to it do not count."""
    own = [snapshot for snapshot in snapshots if _is_of_instance(snapshot)] or snapshots
    return {origin for origin in map(_origin, own) if origin}


def _is_of_instance(snapshot: Snapshot) -> bool:
    kind, _, path = snapshot.value("source").partition("/")
    if kind == "exports":
        return path.partition("/")[2].startswith("instance/")
    return snapshot.value("disk").startswith(_INSTANCE_DISKS)


def _origin(snapshot: Snapshot) -> str:
    """Return the cluster, pool and id of an RBD image, or the time of creation of a guest on a local pool.

    File systems, buckets and the exports that meshctl 0.4.0 has saved have neither.
    """
    if snapshot.value("disk"):
        return snapshot.value("source").rpartition(".")[0]
    return snapshot.value("created")
