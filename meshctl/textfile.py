"""Decode text files in UTF-8 or UTF-16, with or without a byte-order mark and with any line endings.

Legacy encodings such as Windows-1252 are rejected, because they cannot be identified reliably from a file's content.
"""

import json
import unicodedata
from pathlib import Path

from meshctl.errors import UsageError


class TextFault(ValueError):  # noqa: N818  (callers translate it)
    """A file could not be decoded as text. `line` and `column` locate the first invalid byte, counting from 1."""

    def __init__(self, message: str, line: int, column: int) -> None:
        super().__init__(message)
        self.line = line
        self.column = column


def read(file: Path) -> str:
    r"""Read a text file and normalise its line endings to `\n`. Raises TextFault or OSError."""
    return decode(file.read_bytes())


def decode(content: bytes) -> str:
    r"""Decode bytes, remove the byte-order mark and normalise line endings to `\n`. Raises TextFault if invalid."""
    encoding = json.detect_encoding(content)
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        raise _fault(content, error, encoding) from error
    return _lines(text.removeprefix("\ufeff"))


def _lines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _fault(content: bytes, error: UnicodeDecodeError, encoding: str) -> TextFault:
    before = _lines(content[: error.start].decode(encoding, "replace").removeprefix("\ufeff"))
    place = (before.count("\n") + 1, len(before) - before.rfind("\n"))
    if not encoding.startswith("utf-8"):
        return TextFault(f"starts as {encoding.upper()} text but contains invalid bytes", *place)
    return TextFault(
        f"is not UTF-8 text: the byte 0x{content[error.start]:02X} here is from a legacy code page; "
        "save the file as UTF-8",
        *place,
    )


def character_name(character: str) -> str:
    r"""Return a character's Unicode name and code point, to distinguish it from similar characters.

    >>> character_name("\xa0")
    'a no-break space (U+00A0)'
    """
    name = unicodedata.name(character, "character without a name").lower()
    return f"{'an' if name[0] in 'aeiou' else 'a'} {name} (U+{ord(character):04X})"


def check_new(file: Path) -> None:
    """Raise UsageError if the file already exists or its directory is missing."""
    if file.exists() or not file.parent.is_dir():
        what = "already exists and is not overwritten" if file.exists() else "cannot be created: no such directory"
        raise UsageError(f"{file} {what}", advice="Choose a different path for --out.")
