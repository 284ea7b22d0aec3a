"""Back up and restore the buckets of the local gateway.

This program runs on a host as `python3 -c PROGRAM ENDPOINT CA SUBCOMMAND …`. The subcommands are:

describe                   prints the users and the buckets' settings as JSON
save BUCKET OLD NEW        prints a tar.gz of the objects that differ from the listing OLD
users KEYS                 restores the users from `describe`; if KEYS is `add`, existing users get their keys too
create BUCKET              reads a bucket's entry from `describe`, and creates the bucket if it is missing
load BUCKET                reads the length of a list of removed keys, that list, and a tar.gz
configure BUCKET           reads a bucket's entry from `describe`, and applies its settings
"""

import fcntl
import gzip
import json
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

ADMIN = "meshctl-backup"
"""A user that may read every bucket. It exists only while this program needs it."""
OWN_USERS = frozenset({"meshctl", ADMIN, "incus-admin"})
"""The internal S3 users that meshctl and Incus create. They hold none of the operator's data."""
HEADER = "MESHCTL.object"
"""The name of the extended tar (pax) header that stores an object's key and HTTP headers."""
GATEWAY: list[str] = []
"""The endpoint and the CA file of the gateway that this process uses."""

_HEADERS = ("CacheControl", "ContentDisposition", "ContentEncoding", "ContentLanguage", "ContentType", "Metadata")
_SETTINGS = {
    "bucket_acl": "AccessControlPolicy",
    "bucket_cors": "CORSConfiguration",
    "bucket_lifecycle_configuration": "LifecycleConfiguration",
    "bucket_tagging": "Tagging",
    "bucket_versioning": "VersioningConfiguration",
    "bucket_policy": "",
    "public_access_block": "",
}
"""The bucket settings to back up, each with the name of the boto3 parameter that is used to restore it.

The settings are restored in this order, because those at the end can deny the bucket's owner further access.
"""
_NOT_FOUND = 404


def admin(*words: str, given: Any = None) -> Any:
    """Run radosgw-admin and return its parsed JSON output."""
    stdin = json.dumps(given).encode()
    done = subprocess.run(["radosgw-admin", *words], input=stdin, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"radosgw-admin {' '.join(words)}: {done.stderr.decode(errors='replace').strip()}")
    return json.loads(done.stdout or "null")


def client(user: Any) -> Any:
    """Return an S3 client with a user's first key."""
    import boto3  # type: ignore[import-not-found]  # noqa: PLC0415  (only hosts have it)
    from botocore.config import Config  # type: ignore[import-not-found]  # noqa: PLC0415  (the same)

    keys = [one for one in user["keys"] if one["user"] == user["user_id"]]
    if not keys:
        sys.exit(
            f"the S3 user {user['user_id']} has no key; "
            f"create one with: radosgw-admin key create --uid={user['user_id']}"
        )
    session = boto3.Session(keys[0]["access_key"], keys[0]["secret_key"], region_name="us-east-1")
    # The gateway is in the cluster, so a proxy from /etc/environment must not be used.
    return session.client("s3", endpoint_url=GATEWAY[0], verify=GATEWAY[1] or None, config=Config(proxies={}))


@contextmanager
def as_admin() -> Iterator[Any]:
    """Yield a client that may use every bucket. The last of several backups that run at once removes its user."""
    with Path(f"/run/{ADMIN}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        verb = ("info",) if ADMIN in admin("user", "list") else ("create", f"--display-name={ADMIN}", "--admin")
        try:
            yield client(admin("user", *verb, f"--uid={ADMIN}"))
        finally:
            with suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                for bucket in admin("bucket", "list", f"--uid={ADMIN}"):  # An interrupted `create` leaves empty ones.
                    admin("bucket", "rm", f"--bucket={bucket}")
                admin("user", "rm", f"--uid={ADMIN}")


def as_owner(bucket: str) -> Any:
    """Return an S3 client for the bucket's owner, so that new objects belong to that user."""
    return client(admin("user", "info", f"--uid={admin('bucket', 'stats', f'--bucket={bucket}')['owner']}"))


def response_or_none(s3: Any, operation: str, **parameters: str) -> Any:
    """Return the response to an S3 request, or None if the gateway responds with 404."""
    try:
        answer = getattr(s3, operation)(**parameters)
    except s3.exceptions.ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != _NOT_FOUND:
            raise
        return None
    return {key: value for key, value in answer.items() if key != "ResponseMetadata"}


def describe() -> None:
    """Print the users and the buckets' settings as JSON.

    Buckets that belong to a gateway tenant are listed without settings, because S3 libraries reject such bucket names.
    """
    names = [name for name in admin("user", "list") if name not in OWN_USERS]
    users, buckets = {name: admin("metadata", "get", f"user:{name}")["data"] for name in names}, {}
    with as_admin() as s3:
        for one in (one for one in admin("bucket", "stats") if one["owner"] not in OWN_USERS):
            name, asked = f"{one['tenant']}/{one['bucket']}".removeprefix("/"), () if one["tenant"] else _SETTINGS
            settings = {setting: response_or_none(s3, f"get_{setting}", Bucket=name) for setting in asked}
            size = one["usage"].get("rgw.main", {}).get("size", 0)
            buckets[name] = {"owner": one["owner"], "size": size, "quota": one["bucket_quota"], "settings": settings}
            versioned = settings.get("bucket_versioning")
            buckets[name]["versions"] = (
                size - sum(entry["Size"] for entry in list_objects(s3, name)) if versioned else 0
            )
    json.dump({"users": users, "buckets": buckets}, sys.stdout, default=str)


def list_objects(s3: Any, bucket: str) -> Iterator[Any]:
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        yield from page.get("Contents", ())


def save(bucket: str, old: str, new: str) -> None:
    """Write a bucket's changed objects to standard output as a tar.gz.

    `old` is the object listing of the previous backup. An object that is deleted while this backup is running, before
    it can be downloaded, is recorded as removed.
    """
    before, listed = json.loads(Path(old).read_text()) if old else {}, {}
    with (
        as_admin() as s3,
        gzip.GzipFile(fileobj=sys.stdout.buffer, mode="wb", compresslevel=1) as compressed,
        tarfile.open(fileobj=compressed, mode="w|", format=tarfile.PAX_FORMAT) as tar,
    ):
        for entry in list_objects(s3, bucket):
            key, version = entry["Key"], f"{entry['ETag']} {entry['LastModified']}"
            if before.get(key) == version or _add(tar, key, response_or_none(s3, "get_object", Bucket=bucket, Key=key)):
                listed[key] = version
    Path(new).write_text(json.dumps(listed))
    Path(f"{new}.removed").write_bytes(b"".join(f"{key}\0".encode() for key in before if key not in listed))


def headers_of(answer: Any) -> dict[str, Any]:
    return {name: answer[name] for name in _HEADERS if answer.get(name)}


def _add(tar: tarfile.TarFile, key: str, answer: Any) -> bool:
    if answer:
        info = tarfile.TarInfo(key)
        info.size, info.mtime = answer["ContentLength"], int(answer["LastModified"].timestamp())
        info.pax_headers = {HEADER: json.dumps([key, headers_of(answer)])}
        tar.addfile(info, answer["Body"])
    return bool(answer)


def users(keys: str) -> None:
    """Restore the S3 users from standard input.

    A user keeps the keys that it has. The gateway sorts them, so `meshctl access` may print an old or a new one.
    """
    existing = admin("user", "list")
    for name, saved in json.load(sys.stdin).items():
        if name in existing and keys != "add":
            continue
        now = admin("metadata", "get", f"user:{name}")["data"]["keys"] if name in existing else []
        merged = {**saved, "keys": saved["keys"] + [one for one in now if one not in saved["keys"]]}
        admin("metadata", "put", f"user:{name}", given={"key": f"user:{name}", "ver": {}, "data": merged})


def create(bucket: str) -> None:
    """Create a bucket as the admin user, then transfer it to its owner.

    The admin user is needed because the owner might not have permission to create buckets.
    """
    owner = json.load(sys.stdin)["owner"]
    with as_admin() as s3:
        if bucket not in admin("bucket", "list"):
            s3.create_bucket(Bucket=bucket)
        if bucket in admin("bucket", "list", f"--uid={ADMIN}"):
            admin("bucket", "link", f"--bucket={bucket}", f"--uid={owner}")


def load(bucket: str) -> None:
    """Restore a bucket's objects from the backup on standard input.

    Objects that the backup lists as removed are deleted. Large objects are sent as multipart uploads.
    """
    s3, stdin = as_owner(bucket), sys.stdin.buffer
    for key in stdin.read(int(stdin.readline())).decode().split("\0")[:-1]:
        s3.delete_object(Bucket=bucket, Key=key)
    with gzip.GzipFile(fileobj=stdin, mode="rb") as plain, tarfile.open(fileobj=plain, mode="r|") as tar:
        for info in tar:
            key, headers = json.loads(info.pax_headers[HEADER])
            s3.upload_fileobj(_Unseekable(tar.extractfile(info)), bucket, key, ExtraArgs=headers)


class _Unseekable:
    """A file wrapper that exposes only `read`.

    boto3 tests whether a file is seekable, and that test raises an error for a file in a streamed tar archive.
    """

    def __init__(self, member: Any) -> None:
        self.read = member.read


def configure(bucket: str) -> None:
    """Apply the saved settings and quota to a bucket.

    This step runs after the objects are uploaded. Otherwise, versioning could create extra object versions, and a
    bucket policy could reject the upload.
    """
    saved, s3 = json.load(sys.stdin), as_owner(bucket)
    for setting, parameter in _SETTINGS.items():
        if value := saved["settings"].get(setting):
            getattr(s3, f"put_{setting}")(Bucket=bucket, **({parameter: value} if parameter else value))
    if (quota := saved["quota"])["enabled"]:
        limits = (f"--max-size={quota['max_size']}", f"--max-objects={quota['max_objects']}")
        admin("quota", "set", "--quota-scope=bucket", f"--bucket={bucket}", *limits)
        admin("quota", "enable", "--quota-scope=bucket", f"--bucket={bucket}")


def main() -> None:
    """Run one subcommand, and report errors of the S3 library as a single line without a traceback."""
    from botocore.exceptions import BotoCoreError, ClientError  # type: ignore[import-not-found]  # noqa: PLC0415

    verbs: dict[str, Any] = {one.__name__: one for one in (describe, save, users, create, load, configure)}
    GATEWAY[:] = sys.argv[1:3]
    try:
        verbs[sys.argv[3]](*sys.argv[4:])
    except (BotoCoreError, ClientError, OSError, EOFError, tarfile.TarError) as error:
        sys.exit(f"{' '.join(sys.argv[3:5])}: {error}")


if __name__ == "__main__":
    main()
