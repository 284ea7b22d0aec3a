"""Select the file systems and buckets to restore, and record in Ceph which restores are unfinished."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import asynccontextmanager

from meshctl.errors import HostError, HostsError, UsageError
from meshctl.host.base import Host
from meshctl.services import ceph
from meshctl.services.parsing import parser

CEPHFS, S3 = "cephfs", "s3"
PREFIXES = (f"{CEPHFS}:", f"{S3}:")
"""The prefixes that select file systems and buckets on the command line. Names without a prefix are Incus objects."""

_KEYS = "meshctl/restoring/"


def chosen(kind: str, archived: Sequence[str], only: Sequence[str]) -> list[str]:
    """Return the archived names that `--only` selects. Raises UsageError for a name that is not in the archive."""
    named = [name.removeprefix(f"{kind}:") for name in only if name.startswith(f"{kind}:")]
    if unknown := [name for name in named if name not in archived]:
        known = ", ".join(f"{kind}:{name}" for name in archived) or "none"
        raise UsageError(
            f"the archive has no {kind}:{unknown[0]}", advice=f"The archive has these entries of that type: {known}."
        )
    return [name for name in archived if not only or name in named]


async def unfinished(host: Host, kind: str) -> set[str]:
    """Return the names of the file systems or buckets whose restore was interrupted."""
    (answer,) = await ceph.ask(host, {"prefix": "config-key dump", "key": f"{_KEYS}{kind}/"})
    return answer.read(_names)


@parser
def _names(dump: str) -> set[str]:
    return {key.rpartition("/")[2] for key in json.loads(dump)}


@asynccontextmanager
async def marked(host: Host, kind: str, names: Collection[str]) -> AsyncIterator[None]:
    """Record in Ceph that the file systems or buckets are being restored while the `with` block runs.

    The records remain if the block fails. They allow the next run to resume the restore, even though the file systems
    or buckets are no longer empty.
    """
    keys = [f"{_KEYS}{kind}/{name}" for name in names]
    if keys:
        marks = [{"prefix": "config-key set", "key": key, "val": "true"} for key in keys]
        await ceph.tell(host, marks, reason="record the restore so that it can resume if interrupted")
    yield
    if keys:
        await ceph.tell(
            host, [{"prefix": "config-key rm", "key": key} for key in keys], reason="the restore is complete"
        )


async def restore_each(kind: str, names: Collection[str], restore: Callable[[str], Awaitable[None]]) -> None:
    """Restore one after another, and raise HostsError with the names of those that have failed."""
    errors = []
    for name in names:
        try:
            await restore(name)
        except HostError as error:
            errors.append(HostError(error.host, f"{kind}:{name}: {error.message}", advice=error.advice))
    if errors:
        raise HostsError(errors)
