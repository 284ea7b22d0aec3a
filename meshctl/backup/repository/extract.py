"""List a directory of a backup in a repository, or fetch a file, a directory or a disk."""

import base64
import os
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any, cast

from meshctl.backup import locating
from meshctl.backup.incus.catalog import Item
from meshctl.errors import UsageError

from .stored import Stored
from .workers import Listener, TaskError, Worker

_UNPACKING = 600


async def _browse(worker: Worker, saved: Stored, name: str, path: str, listen: Listener | None) -> Any:
    source, inside = locating.locate(saved, name, path, saved.incomplete)
    directory, top = source if isinstance(source, str) else source.export, ""
    if isinstance(source, Item):
        top = "rootfs" if source.body["type"] == "container" else ""
        if directory not in saved.snapshots:
            directory = locating.image_of(source, saved).folder
        else:
            top = f"backup/{locating.export_name(source)}{'.img' if locating.is_disk(source, saved) else f'/{top}'}"
    place = {"kind": directory.partition("/")[0], "snapshots": saved.snapshots[directory], "top": top, "path": inside}
    try:
        result = await worker.call("browse", listen or bool, listing=not listen, **place)
    except TaskError as error:
        raise TaskError(error.host, f"{path or 'the disk'} of {name} cannot be read: {error.message}") from None
    if result is None:
        advice = "List its directory with --list, or choose an earlier backup with --at."
        raise UsageError(f"{name} has no {path} in the backup of {saved.point}", advice=advice)
    return result


async def list_directory(worker: Worker, saved: Stored, name: str, path: str) -> list[dict[str, Any]]:
    rows = await _browse(worker, saved, name, path or "/", None)
    return [row | {"name": row["name"] or Path(path).name} for row in rows]


class _Receiver:
    """The file or the `tar` that gets the data. tar writes nothing outside of a new directory."""

    def __init__(self, draft: Path, stack: ExitStack) -> None:
        self._draft, self._stack = draft, stack
        self._tar: subprocess.Popen[bytes] | None = None
        self._sink: IO[bytes]

    def __call__(self, event: Mapping[str, Any]) -> None:
        if event.get("directory"):
            self._draft.mkdir(0o700)
            argv = ["tar", "-x", "--no-same-owner", "--warning=no-timestamp", "-C", str(self._draft)]
            self._tar = self._stack.enter_context(subprocess.Popen(argv, stdin=subprocess.PIPE))
            self._sink = cast("IO[bytes]", self._tar.stdin)
        elif "directory" in event:
            self._draft.touch(0o600)
            self._sink = self._stack.enter_context(self._draft.open("wb"))
        else:
            if not self._tar:
                self._sink.truncate(self._sink.seek(event["offset"]))
            self._sink.write(base64.b64decode(event["data"]))

    def finish(self) -> None:
        self._sink.close()
        if self._tar and self._tar.wait(timeout=_UNPACKING):
            raise OSError(0, "tar has failed")


async def fetch(worker: Worker, saved: Stored, name: str, path: str, out: Path) -> None:
    """Create `out` atomically, so that only its owner can read it."""
    draft = out.with_name(f".{out.name}.{os.getpid()}")
    try:
        with ExitStack() as stack:
            await _browse(worker, saved, name, path, receiver := _Receiver(draft, stack))
            receiver.finish()
        draft.rename(out)
    except OSError as error:
        raise UsageError(f"{out} cannot be written: {error.strerror}", advice="Choose another --out.") from error
    finally:
        shutil.rmtree(draft, ignore_errors=True) if draft.is_dir() else draft.unlink(missing_ok=True)
