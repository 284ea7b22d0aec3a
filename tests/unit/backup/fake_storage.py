"""An RBD snapshot and an S3 bucket, as the backup worker sees them."""

import io
from dataclasses import dataclass, field
from datetime import UTC, datetime
from types import SimpleNamespace

from meshctl.backup.worker.changes import SEGMENT


@dataclass
class Snapshot:
    """An RBD snapshot. `asked` has each range for which librbd would ask the OSDs instead of the object map."""

    objects: set
    written: set = field(default_factory=set)
    """The objects that the OSDs report as written since the base. They report no discarded one."""
    inherited: set = field(default_factory=set)
    """The objects that a clone reads from its parent."""
    parent_overlap: int = 0
    object_size: int = SEGMENT
    bytes: int = 8 * SEGMENT
    asked: list = field(default_factory=list)

    def size(self):
        return self.bytes

    def overlap(self):
        return self.parent_overlap

    def stripe_count(self):
        return 1

    def stat(self):
        return {"obj_size": self.object_size}

    def diff_iterate(self, offset, length, since, report, *, whole_object=False, include_parent=True):
        assert (offset % SEGMENT, 0 < length <= self.bytes - offset) == (0, True)
        if not whole_object:
            self.asked.append((offset / SEGMENT, length / SEGMENT))
        existing = self.objects | self.inherited if include_parent else self.objects
        for number in sorted(self.written if since else existing):
            start = max(offset, number * self.object_size)
            end = min(offset + length, (number + 1) * self.object_size)
            if start < end:
                report(start, end - start, True)


class ClientError(Exception):
    def __init__(self, status):
        super().__init__(status)
        self.response = {"ResponseMetadata": {"HTTPStatusCode": status}}


class Bucket:
    """An S3 client for one bucket. `versions` has the ETags, and `errors` has the HTTP status of unreadable objects."""

    exceptions = SimpleNamespace(ClientError=ClientError)

    def __init__(self, **contents):
        self.contents, self.versions, self.errors = contents, dict.fromkeys(contents, "1"), {}

    def get_paginator(self, _operation):
        listed = [
            {"Key": key, "Size": len(content), "ETag": self.versions[key], "LastModified": "noon"}
            for key, content in self.contents.items()
        ]
        return SimpleNamespace(paginate=lambda **_: [{"Contents": listed}])

    def get_object(self, **request):
        if request["Key"] in self.errors:
            raise ClientError(self.errors[request["Key"]])
        content = self.contents[request["Key"]]
        if "Range" in request:
            assert request["IfMatch"] == self.versions[request["Key"]]
            first, last = map(int, request["Range"].removeprefix("bytes=").split("-"))
            assert last < len(content)
            content = content[first : last + 1]
        return {"Body": io.BytesIO(content), "ContentLength": len(content), "LastModified": datetime.now(UTC)}

    def upload_file(self, path, _bucket, key, **_options):
        with open(path, "rb") as file:  # noqa: PTH123  (boto3 takes a string)
            self.contents[key] = file.read()
