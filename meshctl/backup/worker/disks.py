"""Save, restore and compare RBD images. Each RBD snapshot, called a layer, becomes one restic snapshot."""

import json
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import quote

from . import changes, virtual_files
from .changes import SEGMENT
from .events import TaskError, report
from .images import INCUS, DeletedError, Disk, opened, snapshot_names
from .restic import Restic, ResticError
from .segments import VERSIONS, Segments, StoredDisk, read_segment

_POSITION = "meshctl.restored"
_BATCH, _AT_ONCE = 32, 4


@dataclass
class _Saver:
    """The backup of one image.

    `stored` has the restic snapshot of each RBD snapshot. Only the `finished` ones are known to be complete. The others
    may lack files, so they serve only as parents, for which restic reads what is missing.
    """

    restic: Restic
    disk: Disk
    stored: dict[int, str]
    finished: Sequence[str]
    figures: dict[str, int] = field(default_factory=lambda: {"read": 0, "added": 0})

    def save(self, layer: int) -> int:
        """Save a layer, and return the RBD snapshot under which `stored` has it. Raises DeletedError if it is gone."""
        if self.stored.get(layer) in self.finished:
            return layer
        if layer not in (names := snapshot_names(self.disk)):
            raise DeletedError(self.disk["name"])
        base = max((one for one in names if one in self.stored and one <= layer), default=0)
        with opened(self.disk, layer) as image:
            changed = self._changes(image, base, names[base]) if base else None
            ours = not any(names.get(one, INCUS).startswith(INCUS) for one in (base, layer))
            if changed == set() and ours and self.stored[base] in self.finished:
                return base
            snapshot = self._write(image, layer, names[layer], *self._versions(image, layer, base, changed))
        if layer not in snapshot_names(self.disk):  # A snapshot that is deleted while it is open reads as zeros.
            raise DeletedError(self.disk["name"])
        self.stored[layer] = snapshot
        return layer

    def _changes(self, image: Any, base: int, name: str) -> set[int] | None:
        """Return the changed segments, or None if everything must be read, as after the base has expired."""
        with suppress(DeletedError), opened(self.disk, base) as earlier:
            changed = changes.changed_segments(image, earlier, name) if changes.is_comparable(image, earlier) else None
            return changed if snapshot_names(self.disk).get(base) == name else None
        return None

    def _versions(self, image: Any, layer: int, base: int, changed: set[int] | None) -> tuple[dict[int, int], str]:
        if changed is not None:
            with suppress(ResticError):  # A damaged or pruned parent must not prevent a new backup.
                before = dict(self.restic.read_json(self.stored[base], VERSIONS))
                return changes.updated_versions(image, before, changed, layer), self.stored[base]
        return dict.fromkeys(changes.data_segments(image), layer), ""

    def _write(self, image: Any, layer: int, name: str, versions: dict[int, int], parent: str) -> str:
        label = self.disk["name"] + (f"@{name.removeprefix(INCUS)}" if name.startswith(INCUS) else "")
        tags = [*self.disk["tags"], f"disk={quote(label, '@')}", f"source={self.disk['source']}.{layer}"]
        tags.append(f"bytes={len(versions) * SEGMENT}")
        done = self.figures["read"]
        if layer == self.disk["snapshot"]:
            report(total=done + SEGMENT * sum(one == layer for one in versions.values()))
        saved = virtual_files.back_up(self.restic, Segments(image, layer, versions), tags, parent, done)
        self.figures = {key: value + saved[key] for key, value in self.figures.items()}
        return str(saved["id"])


def save_disk(restic: Restic, disk: Disk) -> dict[str, Any]:
    """Save an image with the snapshots of Incus. `base` is the RBD snapshot on which the next backup builds."""
    saver = _Saver(restic, disk, {int(layer): one for layer, one in disk["stored"].items()}, disk["finished"])
    layers = []
    try:
        for layer, name in snapshot_names(disk).items():
            if name.startswith(INCUS) and layer < disk["snapshot"]:
                with suppress(DeletedError):  # The snapshot has expired meanwhile.
                    layers.append((layer, name.removeprefix(INCUS), saver.stored[saver.save(layer)]))
        base = saver.save(disk["snapshot"])
    except DeletedError:
        raise TaskError(f"the image {disk['name']} or its snapshot was deleted while it was read") from None
    return {"layers": layers, "id": saver.stored[base], "base": base, **saver.figures}


def restore_position(_restic: Restic, disk: Disk, layers: Sequence[Any]) -> list[int] | None:
    """Return the layer and the segment that an interrupted restore of the same data has reached, if there was one."""
    with suppress(DeletedError), opened(disk) as image:
        earlier, *position = json.loads(dict(image.metadata_list()).get(_POSITION, "[0]"))
        return position if earlier == layers else None
    return None


def restore_disk(restic: Restic, disk: Disk, layers: Sequence[tuple[str, str]]) -> None:
    """Write the layers to an image. Each has a restic snapshot, and the name of the RBD snapshot to create, if any."""
    first, start = restore_position(restic, disk, layers) or (0, 0)
    if first == len(layers):
        return
    with restic.mounted() as root, opened(disk, writable=True) as image, ThreadPoolExecutor(_AT_ONCE) as threads:
        done, before = 0, StoredDisk(root / layers[first - 1][0]).versions if first else {}

        def copy(number: int) -> None:
            if (data := stored.segment(number)) != bytes(len(data)) or number in before:
                image.write(data, number * SEGMENT)

        for index, (snapshot, name) in list(enumerate(layers))[first:]:
            stored = StoredDisk(root / snapshot)
            image.resize(stored.size)
            differing = {number for number, _ in stored.versions.items() ^ before.items()}
            numbers = sorted(number for number in differing if start <= number < stored.size / SEGMENT)
            report(total=done + len(numbers) * SEGMENT)
            for batch in (numbers[at : at + _BATCH] for at in range(0, len(numbers), _BATCH)):
                done += len(list(threads.map(copy, batch))) * SEGMENT
                _record_position(image, layers, index, batch[-1] + 1)
                report(done=done)
            if name and name not in snapshot_names(disk).values():
                image.create_snap(name)
            _record_position(image, layers, index + 1, 0)
            before, start = stored.versions, 0


def _record_position(image: Any, *position: Any) -> None:
    image.flush()
    image.metadata_set(_POSITION, json.dumps(position))


def compare_disks(restic: Restic, disks: Sequence[Disk], part: int, parts: int) -> list[str]:
    """Compare one of `parts` shares of the skipped segments with the images, and return the snapshots that differ."""
    with restic.mounted() as root:
        return [disk["saved"] for disk in disks if _differs(root / disk["saved"], disk, part, parts)]


def _differs(directory: Path, disk: Disk, part: int, parts: int) -> bool:
    try:
        with opened(disk, disk["snapshot"]) as image:
            stored = StoredDisk(directory)
            numbers = (one for one in changes.data_segments(image).union(stored.versions) if one % parts == part)
            skipped = (one for one in numbers if stored.versions.get(one) != disk["snapshot"])
            differs = any(stored.segment(one) != read_segment(image, one) for one in skipped)
        return differs and disk["snapshot"] in snapshot_names(disk)
    except DeletedError:
        return False
    except OSError as error:
        raise TaskError(f"the backup of {disk['name']} cannot be read: {error.strerror or error}") from None


TASKS = (save_disk, restore_position, restore_disk, compare_disks)
