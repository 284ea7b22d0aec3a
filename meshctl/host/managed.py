"""How files say that meshctl manages them, and what else in them counts. Pure.

Hosts keep files of earlier versions, whose headers and comments have other words. To write them again would change
nothing and restart daemons, so `put` leaves them until a setting differs.
"""

import re

HEADER = "Managed by meshctl. Local changes will be overwritten."
"""The first line of every file that may have a comment, behind the comment sign of its format."""

_SAYS_SO = re.compile(rb"(Managed|Made|Written) by meshctl")
"""The last two are in headers of earlier versions; `originals.sh` knows the same words."""

_COMMENTS = re.compile(rb"^[#!] .*\n?", re.MULTILINE)
"""Whole lines, in every format that meshctl writes. `#!/bin/sh` and apt's `#clear` are none."""


def says_so(path: str, content: bytes) -> bool:
    """Whether a file tells by its name or its words that meshctl wrote it."""
    return "meshctl" in path or _SAYS_SO.search(content) is not None


def has_header(content: bytes) -> bool:
    """A file without it has no comments: every line of it counts."""
    return HEADER.encode() in content


def same_but_for_comments(path: str, there: bytes, wanted: bytes) -> bool:
    """Whether a file that meshctl wrote at `path` only has other comments than the one it would write now."""
    ours = says_so(path, there) and has_header(wanted)
    return ours and _COMMENTS.sub(b"", there) == _COMMENTS.sub(b"", wanted)
