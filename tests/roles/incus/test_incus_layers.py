"""A snapshot that expires during a backup does not spoil the image."""

import base64
import io
import struct

from meshctl.backup.archives.disk_files import apply_diff
from meshctl.backup.incus import layers, reader
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost

SIZE = 4
CONTENTS = {0: bytes(SIZE), 1: b"aaaa", 2: b"bbaa", 3: b"b\0ac"}


class Ceph(FakeHost):
    """Has these snapshots of one image, and loses one of them after its first answer."""

    expires = 0

    async def query(self, argv, **_more):
        since, layer = map(int, argv[5:7])
        self.queried.append((since, layer))
        if self.queried[1:] and self.expires in {since, layer}:
            return Result(tuple(argv), 0, reader.GONE, "")
        changed = (at for at in range(SIZE) if CONTENTS[since][at] != CONTENTS[layer][at])
        records = (struct.pack("<cQQ", b"w", at, 1) + CONTENTS[layer][at : at + 1] for at in changed)
        return Result(tuple(argv), 0, f"{SIZE} {base64.b64encode(reader.diff(SIZE, *records)).decode()}", "")


async def test_the_image_is_whole_whichever_snapshot_expires(tmp_path):
    begun = layers.ImageSnapshot(
        layers.Image("remote", "web", "id", SIZE, ""), "incus", 0, [(1, SIZE), (2, SIZE), (3, SIZE)]
    )
    for expires in (None, 1, 2):
        host = Ceph()
        host.expires = expires
        with (tmp_path / "disk").open("w+b") as disk:
            async for content in layers.diffs([host], begun):
                apply_diff(disk, content)
            disk.seek(0, io.SEEK_SET)
            assert disk.read() == CONTENTS[3], expires
