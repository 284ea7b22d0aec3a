"""An RBD image behind the calls of python3-rbd, and a repository that skips files by restic's rule.

The content of a segment is a word, which stands for that word followed by zeros.
"""

import json
from contextlib import nullcontext
from dataclasses import dataclass, field
from types import SimpleNamespace

from meshctl.backup.worker import disks, images, virtual_files
from meshctl.backup.worker.changes import SEGMENT
from meshctl.backup.worker.restic import ResticError

_LONGEST_WORD = 16


class ImageNotFoundError(Exception):
    """The image or its snapshot does not exist."""


@dataclass
class State:
    """The image itself or one of its snapshots. `written` has the id of the newest snapshot at each segment's write."""

    size: int
    words: dict = field(default_factory=dict)
    written: dict = field(default_factory=dict)
    name: str = ""
    namespace: int = 0


class Image:
    """One image. `before_read` and `before_write` are called with the number of the segment."""

    def __init__(self, words=(), size=4 * SEGMENT):
        self.head, self.snapshots, self.metadata, self.newest = State(size), {}, {}, 0
        self.exists, self.reads, self.writes = True, [], []
        self.has_asked_osds = False
        self.before_read = self.before_write = lambda _number: None
        self.write(dict(words))

    def write(self, words):
        self.head.words |= words
        self.head.written |= dict.fromkeys(words, self.newest)

    def discard(self, number):
        del self.head.words[number], self.head.written[number]

    def snapshot(self, name):
        self.newest += 1
        self.snapshots[self.newest] = State(self.head.size, dict(self.head.words), dict(self.head.written), name)
        return self.newest

    def contents(self):
        """Return the segments that have data, by the name of the snapshot. The image itself has the name ""."""
        states = (*self.snapshots.values(), self.head)
        return {state.name: {number: word for number, word in state.words.items() if word} for state in states}


class _Handle:
    """The class `rbd.Image`."""

    def __init__(self, image, *, read_only):
        if not image.exists:
            raise ImageNotFoundError
        self._image, self._state, self._read_only = image, image.head, read_only

    def set_snap_by_id(self, number):
        if number not in self._image.snapshots:
            raise ImageNotFoundError
        self._state = self._image.snapshots[number]

    def size(self):
        return self._state.size

    def overlap(self):
        return 0

    def stripe_count(self):
        return 1

    def stat(self):
        return {"obj_size": SEGMENT}

    def list_snaps(self):
        snapshots = self._image.snapshots.items()
        return [{"id": number, "name": state.name, "namespace": state.namespace} for number, state in snapshots]

    def diff_iterate(self, offset, length, since, report, *, whole_object=False, **_how):
        """Report the objects that were written after the snapshot `since`, but no discarded one."""
        self._image.has_asked_osds |= not whole_object
        ids = {state.name: number for number, state in self._image.snapshots.items()}
        if since and since not in ids:
            raise ImageNotFoundError
        for number, written in sorted(self._state.written.items()):
            if offset <= number * SEGMENT < offset + length and written >= ids.get(since, 0):
                report(number * SEGMENT, min(SEGMENT, self.size() - number * SEGMENT), True)

    def read(self, offset, length):
        assert 0 < length <= self.size() - offset
        self._image.before_read(offset // SEGMENT)
        self._image.reads.append(offset // SEGMENT)
        return self._state.words.get(offset // SEGMENT, "").encode().ljust(length, b"\0")

    def write(self, data, offset):
        assert (self._read_only, offset % SEGMENT, len(data)) == (False, 0, min(SEGMENT, self.size() - offset))
        assert data
        self._image.before_write(offset // SEGMENT)
        self._image.writes.append(offset // SEGMENT)
        self._image.write({offset // SEGMENT: data[:_LONGEST_WORD].rstrip(b"\0").decode()})

    def resize(self, size):
        self._state.size = size
        for number in [number for number in self._state.words if number * SEGMENT >= size]:
            self._image.discard(number)

    def create_snap(self, name):
        assert name not in self._image.contents(), "the snapshot exists"
        self._image.snapshot(name)

    def remove_snap(self, name):
        assert not self._read_only
        (number,) = (number for number, state in self._image.snapshots.items() if state.name == name)
        del self._image.snapshots[number]

    def metadata_list(self):
        return self._image.metadata.items()

    def metadata_set(self, key, value):
        self._image.metadata[key] = value

    def flush(self):
        """Do nothing, because this image has no cache."""


class Repository:
    """A mounted repository, with a directory for each snapshot. `tags` and `parents` are by snapshot."""

    def __init__(self, directory):
        self.directory, self.tags, self.parents, self._described = directory, {}, {}, {}
        self.progress = []
        """The events that the worker has reported."""

    def mounted(self):
        return nullcontext(self.directory)

    def read_json(self, snapshot, path):
        file = self.directory / snapshot / path.lstrip("/")
        if not file.exists():
            raise ResticError("restic dump", "no matching ID found")
        return json.loads(file.read_text())

    def back_up(self, source, tags, parent, _done):
        """Take a file from the parent if it has kept its size and its time, and read all others."""
        snapshot, read = f"restic{len(self.tags) + 1}", 0
        self.tags[snapshot], self.parents[snapshot] = tags, parent
        self._described[snapshot] = {path: source.describe(path) for path in source.paths()}
        for path, described in self._described[snapshot].items():
            file = self.directory / snapshot / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            if parent and self._described[parent].get(path) == described:
                file.hardlink_to(self.directory / parent / path.lstrip("/"))
            else:
                read += _write_sparse_file(file, source.open(path).read(), described[0])
        return {"id": snapshot, "read": read, "added": 1}


def _write_sparse_file(file, data, announced_size):
    assert len(data) == announced_size
    with file.open("wb") as stream:
        stream.write(data[:4096])
        stream.truncate(len(data))
    return len(data)


def install(monkeypatch, directory):
    """Let the backup worker use the fakes, and return the images by name and the repository."""
    pool, repository = {}, Repository(directory)

    def open_image(_pool, *, read_only, name):
        return nullcontext(_Handle(pool[name], read_only=read_only))

    rbd = SimpleNamespace(Image=open_image, ImageNotFound=ImageNotFoundError, Error=OSError)
    monkeypatch.setattr(images, "import_module", {"rbd": rbd}.get)
    monkeypatch.setattr(images, "ceph", lambda: SimpleNamespace(open_ioctx=nullcontext))
    monkeypatch.setattr(virtual_files, "back_up", Repository.back_up)
    monkeypatch.setattr(disks, "report", lambda **event: repository.progress.append(event))
    return pool, repository
