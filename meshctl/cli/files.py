# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Write output files without overwriting the operator's own files."""

import os
from pathlib import Path
from typing import TextIO

import click

from meshctl.textfile import check_new

out_option = click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write to this new file (default: meshctl.yaml, or standard output if that is not a terminal).",
)

_SIGNATURE_LENGTH = 20
"""The number of leading bytes that are compared to recognize a file as a report that meshctl wrote earlier.

These bytes are the same in every version of meshctl.
"""


def new_file_errors(name: str) -> list[str]:
    """Return the reason why a file of this name cannot be created, or an empty list."""
    from meshctl.errors import UsageError

    try:
        check_new(Path(name))
    except UsageError as error:
        return [error.message]
    return []


def write_new(file: Path, text: str) -> None:
    """Create a file, and remove it again if writing is interrupted.

    Raises UsageError if the file already exists or cannot be written.
    """
    from meshctl.errors import UsageError

    try:
        with file.open("x", encoding="utf-8") as stream:
            _fill(stream, text, file)
    except OSError as error:
        raise UsageError(
            f"{file} cannot be written: {error.strerror}", advice="Choose a different path for --out."
        ) from error


def rewrite(file: Path, text: str, option: str) -> None:
    """Write a report atomically, replacing an earlier report of the same kind.

    Raises UsageError if the file cannot be written, or if it already contains something other than such a report. The
    first bytes of the file are used to decide this.
    """
    from meshctl.errors import UsageError

    target, advice, content = Path(os.path.realpath(file)), f"Choose a different path for {option}.", text.encode()
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        if file.exists() and not (file.is_file() and content.startswith(_beginning(file))):
            raise UsageError(
                f"{file} is not an earlier report of this command, so it is not overwritten", advice=advice
            )
        try:
            draft.write_bytes(content)
            if target.exists():
                draft.chmod(target.stat().st_mode)
            draft.replace(target)
        finally:
            draft.unlink(missing_ok=True)
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}", advice=advice) from error


def _beginning(file: Path) -> bytes:
    with file.open("rb") as stream:
        return stream.read(_SIGNATURE_LENGTH)


def _fill(stream: TextIO, text: str, file: Path) -> None:
    try:
        stream.write(text)
        stream.flush()
    except BaseException:  # This covers Ctrl-C as well as a full disk.
        file.unlink(missing_ok=True)
        raise
