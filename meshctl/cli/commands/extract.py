# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `extract` command, which copies one file from a backup to this machine."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import IO

import click

from meshctl.cli.commands.backup import key_for, warn_if_incomplete
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import future_topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.wrapping import echo
from meshctl.textfile import check_new

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command(
    short_help="Copy one file, S3 object or disk out of a backup.",
    epilog=examples("extract backup.tar.age web1 /etc/hosts --out hosts"),
)
@future_topology_argument
@click.argument("archive", metavar="ARCHIVE", type=_FILE)
@click.argument("name", metavar="NAME")
@click.argument("path", metavar="[PATH]", default="")
@click.option(
    "--out", type=_FILE, help="Write to this new file (default: the base name of PATH, in the current directory)."
)
@click.pass_obj
def extract(options: Options, topology: Path, *, archive: Path, name: str, path: str, out: Path | None) -> int:
    """Copy the file PATH out of the backup of NAME. Without PATH, write the whole disk as a raw image.

    NAME is an instance or volume ([PROJECT/]NAME), cephfs:NAME or s3:BUCKET. No host is contacted. A disk is first
    rebuilt in an unnamed, unencrypted temporary file in the output directory, which must have room for the disk's data.
    """
    from meshctl.backup.archives.extract import Extraction
    from meshctl.backup.archives.target import archive_location
    from meshctl.backup.operations.restore import base_files, open_archive
    from meshctl.topology import load

    loaded = load(topology) if topology.exists() else None
    out = out or Path(Path(path).name or f"{Path(name).name}.raw")
    check_new(out)
    envelope = key_for(options, loaded, file := archive_location(archive, loaded), None)
    contents, saved = open_archive(file, envelope)
    files, chain = zip(*base_files(file, contents, envelope), (file, saved), strict=True)
    extraction = Extraction(files, chain, envelope, out.parent, warn_if_incomplete(file, contents))
    _write(out, lambda stream: extraction.extract(name, path, stream))
    if options.json:
        emit_json("extract", {"ok": True, "file": str(out), "size": out.stat().st_size, "at": contents.at})
    else:
        echo(f"{out}: {out.stat().st_size} bytes, as of {contents.at}")
    return 0


def _write(out: Path, fill: Callable[[IO[bytes]], None]) -> None:
    """Create the output file atomically, with mode 0600."""
    from meshctl.errors import UsageError

    draft = out.with_name(f".{out.name}.{os.getpid()}")
    try:
        draft.touch(0o600)
        with draft.open("wb") as stream:
            fill(stream)
        draft.rename(out)
    except OSError as error:
        raise UsageError(
            f"{out} cannot be written: {error.strerror}", advice="Choose a different path for --out."
        ) from error
    finally:
        draft.unlink(missing_ok=True)
