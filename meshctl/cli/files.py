# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Files that an operator asks for; none of his own is ever overwritten."""

import os
from pathlib import Path
from typing import TextIO

_ALIKE = 20
"""Bytes at the beginning of a report that name meshctl, and are the same in every version."""


def check_new(file: Path) -> None:
    """Raise UsageError when there is something already, or no folder for it."""
    from meshctl.errors import UsageError

    if file.exists() or not file.parent.is_dir():
        what = "is there already, and is not overwritten" if file.exists() else "can't be made: there is no such folder"
        raise UsageError(f"{file} {what}", advice="Choose another --out.")


def write_new(file: Path, text: str) -> None:
    """The whole file, or none when interrupted. Raises UsageError when it can't be written, or is there meanwhile."""
    from meshctl.errors import UsageError

    try:
        with file.open("x", encoding="utf-8") as stream:
            _fill(stream, text, file)
    except OSError as error:
        raise UsageError(f"{file} can't be written: {error.strerror}", advice="Choose another --out.") from error


def rewrite(file: Path, text: str, option: str) -> None:
    """Put a report in the place of the last one, so that no reader sees half of it.

    Raises UsageError when it can't be written, or when something else is there: reports begin alike.
    """
    from meshctl.errors import UsageError

    target, advice, content = Path(os.path.realpath(file)), f"Choose another {option}.", text.encode()
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        if file.exists() and not (file.is_file() and content.startswith(_beginning(file))):
            raise UsageError(f"{file} is no earlier report of this command, and is not overwritten", advice=advice)
        try:
            draft.write_bytes(content)
            if target.exists():
                draft.chmod(target.stat().st_mode)
            draft.replace(target)
        finally:
            draft.unlink(missing_ok=True)
    except OSError as error:
        raise UsageError(f"{file} can't be written: {error.strerror}", advice=advice) from error


def _beginning(file: Path) -> bytes:
    with file.open("rb") as stream:
        return stream.read(_ALIKE)


def _fill(stream: TextIO, text: str, file: Path) -> None:
    try:
        stream.write(text)
        stream.flush()
    except BaseException:  # Ctrl-C as well as a full disk
        file.unlink(missing_ok=True)
        raise
