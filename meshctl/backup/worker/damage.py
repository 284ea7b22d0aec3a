"""Read a repository back, and find the snapshots that damage touches."""

import json
import re
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .events import TaskError
from .repository_files import checksum, set_aside
from .restic import Restic, ResticError

_PACK = re.compile(
    r"\bpack ([0-9a-f]{8})|Pack ID does not match, want ([0-9a-f]{8})|^Load\(<data/([0-9a-f]{8})", re.MULTILINE
)
_BLOB = re.compile(r"(?:blob|error for tree) ([0-9a-f]{8})")
_SNAPSHOT = re.compile(r"load snapshot ([0-9a-f]{8})")
_HARMLESS = re.compile(
    r".*(not referenced in any index|contained in several indexes|retrying after|successful after).*"
)
_ARGUMENTS = 50000


def _messages(restic: Restic, *words: str) -> tuple[str, str]:
    """Return all that a command prints, and its error if it has failed."""
    text = ""
    try:
        with restic.running(*words, "--no-lock") as output:
            text = output.read().decode(errors="replace")
    except ResticError as error:
        return text + error.log, str(error)
    return text, ""


def list_snapshots(restic: Restic, *, cached: bool) -> tuple[list[Any], list[str]]:
    """Return the snapshots, and the ids of those that cannot be read. restic only warns about those."""
    warnings: list[str] = []
    options = [] if cached else ["--no-cache"]
    with restic.running("snapshots", "--no-lock", "--json", *options, warn=warnings.append) as output:
        listed = output.read()
    (log,) = warnings
    if "could not load snapshots" in log:
        raise ResticError("restic snapshots failed", log)
    failed = _SNAPSHOT.findall(log)
    existing = restic.run("list", "--no-lock", "snapshots").decode().split() if failed else []
    return json.loads(listed) or [], [one for one in existing if one[:8] in failed]  # A prune may have deleted others.


def remove_damaged_snapshots(restic: Restic, snapshots: Sequence[str]) -> None:
    """Delete snapshot files from a directory. Each is named by its checksum, so an intact one is never deleted."""
    for name in snapshots:
        file = Path(restic.environment["RESTIC_REPOSITORY"], "snapshots", name)
        found = checksum(file)
        if found == name:
            raise TaskError(f"restic cannot read {file}, although its checksum is right")
        if found is None:  # The disk may read it again later.
            set_aside(file)
        else:
            file.unlink()


def check_data(restic: Restic, part: int, parts: int, *, cached: bool) -> dict[str, Any]:
    """Check the structure and one of `parts` shares of the data. Return the error, and the damaged packs and blobs."""
    cache = ["--with-cache"] if cached else []
    text, error = _messages(restic, "check", "--quiet", *cache, f"--read-data-subset={part + 1}/{parts}")
    if not error:
        return {"error": "", "packs": [], "blobs": []}
    restic.run("cat", "--no-lock", "config")  # A destination that has become unreachable is not damaged.
    packs = {"".join(found) for found in _PACK.findall(_HARMLESS.sub("", text))}
    return {"error": error, "packs": sorted(packs), "blobs": sorted(set(_BLOB.findall(text)))}


def _indexed_packs(restic: Restic, packs: Sequence[str]) -> dict[str, list[str]]:
    """Return the blobs of these packs by the packs' full ids. `restic find --pack` fails for a truncated pack."""
    names = restic.run("list", "--no-lock", "index").decode().split() if packs else []
    indexed = (one for name in names for one in json.loads(restic.run("cat", "--no-lock", "index", name))["packs"])
    return {one["id"]: [blob["id"][:8] for blob in one["blobs"]] for one in indexed if one["id"][:8] in packs}


def find_damaged(restic: Restic, packs: Sequence[str], blobs: Sequence[str]) -> list[str]:
    """Return the short ids of the snapshots that use these packs or blobs, or whose directories cannot be read."""
    wanted = sorted(set(blobs).union(*_indexed_packs(restic, packs).values()))
    batches = (wanted[at : at + _ARGUMENTS] for at in range(0, len(wanted), _ARGUMENTS))
    text = "".join(_messages(restic, "find", "--no-cache", "--blob", *batch)[0] for batch in batches)
    return sorted(set(re.findall(r"(?m)^ \.\.\. (?:in|which belongs to) snapshot ([0-9a-f]{8})", text)))


def find_packs(restic: Restic, packs: Sequence[str]) -> list[str]:
    """Return the full ids of those of the packs that the destination has."""
    return [one for one in restic.run("list", "--no-lock", "packs").decode().split() if one[:8] in packs]


def salvage_packs(restic: Restic, packs: Sequence[str]) -> None:
    """Keep what is intact in these packs, and delete them, so that a backup uploads the rest again."""
    with (
        tempfile.TemporaryDirectory(dir=restic.cache) as copies,
        restic.running("repair", "packs", *packs, within=copies) as output,
    ):
        output.read()


TASKS = (list_snapshots, remove_damaged_snapshots, check_data, find_damaged, find_packs, salvage_packs)
