"""Read a repository back, and find the snapshots that damage touches."""

import json
import re
import tempfile
from collections.abc import Sequence
from typing import Any

from .restic import Restic, ResticError

_PACK = re.compile(
    r"\bpack ([0-9a-f]{8})|Pack ID does not match, want ([0-9a-f]{8})|^Load\(<data/([0-9a-f]{8})", re.MULTILINE
)
_BLOB = re.compile(r"(?:blob|error for tree) ([0-9a-f]{8})")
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


def check_data(restic: Restic, part: int, parts: int) -> dict[str, Any]:
    """Check the structure and one of `parts` shares of the data. Return the error, and the damaged packs and blobs."""
    cache = ("--with-cache",) * (parts > 1)  # Otherwise all directories would be downloaded every night.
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


def salvage_packs(restic: Restic, packs: Sequence[str]) -> None:
    """Keep what is intact in these packs, and delete them, so that a backup uploads the rest again."""
    if present := [one for one in restic.run("list", "--no-lock", "packs").decode().split() if one[:8] in packs]:
        with (
            tempfile.TemporaryDirectory(dir=restic.cache) as copies,
            restic.running("repair", "packs", *present, within=copies) as output,
        ):
            output.read()


TASKS = (check_data, find_damaged, salvage_packs)
