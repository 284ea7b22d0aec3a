# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`extract`: one file from a backup, on this machine."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import IO

import click

from meshctl.cli.commands.backup import envelope_of, located
from meshctl.cli.files import check_new
from meshctl.cli.options import Options, topology_argument
from meshctl.cli.view.output import emit_json

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command(short_help="Get one file, object or disk from a backup, without a host.")
@topology_argument
@click.argument("archive", metavar="ARCHIVE", type=_FILE)
@click.argument("name", metavar="NAME")
@click.argument("path", metavar="[PATH]", default="")
@click.option("--out", type=_FILE, help="The new file; default: the last part of PATH, in the current directory.")
@click.pass_obj
def extract(options: Options, topology: Path, *, archive: Path, name: str, path: str, out: Path | None) -> int:
    """Write the file PATH of NAME as the archive has it. Without PATH, write the whole disk as a raw image.

    NAME is an instance or volume ([PROJECT/]NAME), cephfs:NAME or s3:BUCKET. A disk is first rebuilt in an unnamed
    temporary file beside the output, which is not encrypted and needs room for its data.
    """
    from meshctl.operations.extract import Extraction
    from meshctl.operations.restore import base_files, opened
    from meshctl.topology import load

    loaded = load(topology) if topology.exists() else None
    out = out or Path(Path(path).name or f"{Path(name).name}.raw")
    check_new(out)
    envelope, file = envelope_of(options, loaded, (), None, again=False), located(archive, loaded)
    contents, saved = opened(file, envelope)
    files, chain = zip(*base_files(file, contents, envelope), (file, saved), strict=True)
    _write(out, lambda stream: Extraction(files, chain, envelope, out.parent).extract(name, path, stream))
    if options.json:
        emit_json("extract", {"ok": True, "file": str(out), "size": out.stat().st_size, "at": contents.at})
    else:
        click.echo(f"{out}: {out.stat().st_size} bytes, as of {contents.at}")
    return 0


def _write(out: Path, fill: Callable[[IO[bytes]], None]) -> None:
    """Create the whole file, readable by its owner alone, or none."""
    from meshctl.errors import UsageError

    draft = out.with_name(f".{out.name}.{os.getpid()}")
    try:
        draft.touch(0o600)
        with draft.open("wb") as stream:
            fill(stream)
        draft.rename(out)
    except OSError as error:
        raise UsageError(f"{out} cannot be written: {error.strerror}", advice="Choose another --out.") from error
    finally:
        draft.unlink(missing_ok=True)
