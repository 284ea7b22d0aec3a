"""A safety check for commands that write to a disk: the disk must be unused and unchanged since its inspection."""

import base64
import hashlib
from pathlib import Path

from .facts import DiskFacts

UNCHANGED = Path(__file__).with_name("unchanged.sh").read_text(encoding="utf-8")


def guarded(name: str, script: str, disk: DiskFacts, *words: str) -> list[str]:
    """Return a command that runs a shell script only if the disk is unused and unchanged since its inspection.

    The script receives the disk's path in `$disk`. The arguments in `words` are passed as `$3`, `$4` and so on.
    """
    seen = hashlib.sha256(base64.b64decode(disk.head)).hexdigest()
    return ["sh", "-c", UNCHANGED + script, name, disk.path, seen, *words]
