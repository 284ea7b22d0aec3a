"""Save and restore the objects of an S3 bucket.

Not every key is a valid path, so one snapshot has each object under the SHA-256 of its key. A second snapshot has the
file `objects.json`, with the version, size and HTTP headers of each key.
"""

import hashlib
import io
import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from http import HTTPStatus
from pathlib import Path
from typing import IO, Any

from . import objects, virtual_files
from .events import TaskError, report
from .restic import Restic
from .sampling import Share, Verdict, sampled_ranges

INDEX = "objects.json"
_CHANGED = {HTTPStatus.NOT_FOUND, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE}


def path_of(key: str) -> str:
    digest = hashlib.sha256(key.encode()).hexdigest()
    return f"{digest[:2]}/{digest}"


def read_index(directory: Path) -> dict[str, Any]:
    return dict(json.loads((directory / INDEX).read_text()))


def _version(entry: Any) -> int:
    return int(hashlib.sha256(f"{entry['ETag']} {entry['LastModified']}".encode()).hexdigest()[:14], 16)


class _Objects:
    """A bucket as the files that restic saves. `index` has the objects that were read, or that are unchanged."""

    def __init__(self, s3: Any, bucket: str, before: dict[str, Any]) -> None:
        self._s3, self._bucket = s3, bucket
        self._listed: dict[str, tuple[str, int, int]] = {}
        self._etags: dict[str, str] = {}
        for one in objects.list_objects(s3, bucket):
            self._listed[f"/{path_of(one['Key'])}"] = (one["Key"], one["Size"], _version(one))
            self._etags[one["Key"]] = one["ETag"]
        versions = ((key, version) for key, _, version in self._listed.values() if key in before)
        self.index = {key: before[key] for key, version in versions if before[key]["version"] == version}
        report(total=sum(size for key, size, _ in self._listed.values() if key not in self.index))

    def differs_from(self, saved: Path, share: Share) -> bool:
        """Compare a share of the unchanged objects with a mounted snapshot."""
        for key, entry in self.index.items():
            for offset, length in sampled_ranges(key, entry["size"], share):
                present = self._read_range(key, offset, length)
                with (saved / path_of(key)).open("rb") as file:
                    file.seek(offset)
                    if present is not None and present != file.read(length):
                        return True
        return False

    def _read_range(self, key: str, offset: int, length: int) -> bytes | None:
        """Return a part of an object, or None if the object has been deleted or replaced since the listing."""
        wanted = {"Range": f"bytes={offset}-{offset + length - 1}", "IfMatch": self._etags[key]}
        try:
            return bytes(self._s3.get_object(Bucket=self._bucket, Key=key, **wanted)["Body"].read())
        except self._s3.exceptions.ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] not in _CHANGED:
                raise
        return None

    def paths(self) -> Iterable[str]:
        return ("/bucket", *self._listed)  # restic refuses to save an empty directory.

    def describe(self, path: str) -> tuple[int, int]:
        return (0, 0) if path == "/bucket" else self._listed[path][1:]

    def open(self, path: str) -> IO[bytes]:
        """Return the present content of an object, which is empty if it was deleted after the listing."""
        key, _, version = self._listed.get(path, ("", 0, 0))
        self.index.pop(key, None)
        if not (answer := key and objects.response_or_none(self._s3, "get_object", Bucket=self._bucket, Key=key)):
            return io.BytesIO()
        self.index[key] = {"version": version, "size": answer["ContentLength"], "headers": objects.headers_of(answer)}
        return answer["Body"]  # type: ignore[no-any-return]


def plan_bucket(
    restic: Restic, s3: Any, name: str, parent: Sequence[str] | None, share: Share | None
) -> tuple[_Objects, Verdict]:
    """List the objects, and decide whether restic may skip those that the last backup has with the same version."""
    verdict = Verdict.READ_ALL
    with suppress(TaskError, OSError):  # A damaged or pruned parent must not prevent a new backup.
        if parent and (before := restic.read_json(parent[1], INDEX)):
            source = _Objects(s3, name, before)
            if not (share and source.index):
                return source, Verdict.SKIP
            with restic.mounted() as root:
                if not source.differs_from(root / parent[0], share):
                    return source, Verdict.SKIP
            verdict = Verdict.STALE
    return _Objects(s3, name, {}), verdict


def save_bucket(
    restic: Restic,
    tags: Sequence[str],
    *,
    gateway: Sequence[str],
    name: str,
    parent: Sequence[str] | None,
    share: Share | None,
) -> list[dict[str, Any]]:
    """Return the snapshots of the objects and of their index. `parent` has those of the last backup."""
    objects.GATEWAY[:] = gateway
    with objects.as_admin() as s3:
        source, verdict = plan_bucket(restic, s3, name, parent, share)
        saved = virtual_files.back_up(restic, source, tags, parent[0] if parent and verdict is Verdict.SKIP else "")
    index = restic.store([*tags, f"objects={saved['id']}"], INDEX, json.dumps(source.index).encode())
    return [saved | {"stale": verdict is Verdict.STALE}, index]


def restore_bucket(restic: Restic, gateway: Sequence[str], name: str, snapshots: Sequence[str]) -> None:
    """Upload the objects that the bucket lacks, so that an interrupted restore continues."""
    done, objects.GATEWAY[:] = 0, gateway
    s3 = objects.as_owner(name)
    present = {one["Key"] for one in objects.list_objects(s3, name)}
    with restic.mounted() as root:
        lacking = {key: one for key, one in read_index(root / snapshots[1]).items() if key not in present}
        report(total=sum(one["size"] for one in lacking.values()))
        for key, one in lacking.items():
            s3.upload_file(str(root / snapshots[0] / path_of(key)), name, key, ExtraArgs=one["headers"])
            report(done=(done := done + one["size"]))


TASKS = (save_bucket, restore_bucket)
