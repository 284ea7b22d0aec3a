# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `extract` command, which copies one file from a backup to this machine."""

import os
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import click

from meshctl.cli.backup_keys import key_for
from meshctl.cli.backup_options import Place, at_option, in_repository, refuse_for_archive
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import future_topology_argument
from meshctl.cli.view.backup_contents import warn_if_incomplete
from meshctl.cli.view.output import emit_json, one_line
from meshctl.cli.view.wrapping import echo
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.backup.repository.inventory import Inventory
    from meshctl.backup.repository.workers import Worker
    from meshctl.topology import Topology


@click.command(
    short_help="Copy a file, directory, S3 object or disk out of a backup.",
    epilog=examples(
        "extract restic:/mnt/nas/home web1 /etc --list", "extract backup.tar.age web1 /etc/hosts --out hosts"
    ),
)
@future_topology_argument
@click.argument("archive", metavar="BACKUP", type=Place())
@click.argument("name", metavar="NAME")
@click.argument("path", metavar="[PATH]", default="")
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Create this file or directory (default: the base name of PATH, in the current directory).",
)
@click.option("--list", "listing", is_flag=True, help="From a repository, only list the directory PATH.")
@at_option
@click.pass_obj
def extract(options: Options, /, topology: Path, archive: Path | str, out: Path | None, **wanted: Any) -> int:
    """Copy PATH out of the backup of NAME. Without PATH, write the whole disk as a raw image.

    NAME is an instance or volume ([PROJECT/]NAME), cephfs:NAME or s3:BUCKET. From restic:REPOSITORY, only the needed
    parts are downloaded, and PATH may be a directory. From an archive, the disk is first rebuilt in an unnamed,
    unencrypted temporary file in the output directory.
    """
    from meshctl.topology import load

    loaded, name, path = load(topology) if topology.exists() else None, wanted["name"], wanted["path"]
    out = out or Path(Path(path).name or Path(name).name + ("" if path else ".raw"))
    if not wanted["listing"]:
        check_new(out)
    if isinstance(archive, str):
        in_repository(options, loaded, archive, partial(_from_repository, options, out, wanted))
    else:
        refuse_for_archive(at=wanted["at"], list=wanted["listing"])
        _from_archive(options, loaded, archive, out, wanted)
    return 0


def _from_archive(
    options: Options, topology: "Topology | None", archive: Path, out: Path, wanted: dict[str, Any]
) -> None:
    from meshctl.backup.archives.extract import Extraction
    from meshctl.backup.archives.target import archive_location
    from meshctl.backup.operations.restore import base_files, open_archive

    envelope = key_for(options, topology, file := archive_location(archive, topology), None)
    contents, saved = open_archive(file, envelope)
    files, chain = zip(*base_files(file, contents, envelope), (file, saved), strict=True)
    extraction = Extraction(files, chain, envelope, out.parent, warn_if_incomplete(file, contents))
    _write(out, lambda stream: extraction.extract(wanted["name"], wanted["path"], stream))
    _show_result(options, out, contents.at)


async def _from_repository(
    options: Options, out: Path, wanted: dict[str, Any], worker: "Worker", inventory: "Inventory"
) -> None:
    from meshctl.backup.locating import mounted_below
    from meshctl.backup.repository.choosing import Choice
    from meshctl.backup.repository.extract import fetch, list_directory

    name, path = wanted["name"], wanted["path"]
    choice = Choice(inventory, [name], wanted["at"], partial(echo, err=True))
    saved = await choice.open_for_reading(worker, options.age_identity)
    if wanted["listing"]:
        _show_listing(options, await list_directory(worker, saved, name, path), saved.contents.at)
        return
    await fetch(worker, saved, name, path, out)
    for mount in mounted_below(saved, name, path):
        echo(f"note: {mount} is another disk, so extract it separately", err=True)
    _show_result(options, out, saved.contents.at)


def _show_listing(options: Options, entries: list[dict[str, Any]], at: str) -> None:
    if options.json:
        emit_json("extract-list", {"ok": True, "entries": entries, "at": at})
        return
    echo(f"as of {at}", err=True)
    for one in entries:
        time = f"{datetime.fromtimestamp(one['time'], UTC):%Y-%m-%d %H:%M}" if one["time"] else ""
        name = one["name"] + {"directory": "/", "link": f" -> {one['target']}"}.get(one["type"], "")
        click.echo(f"{time:16} {one['size'] if one['type'] == 'file' else '':>12}  {one_line(name)}")


def _show_result(options: Options, out: Path, at: str) -> None:
    files = (Path(directory, name) for directory, _, names in os.walk(out) for name in names)
    size = sum(one.lstat().st_size for one in (files if out.is_dir() else [out]))
    if options.json:
        emit_json("extract", {"ok": True, "file": str(out), "size": size, "at": at})
    else:
        echo(f"{out}: {size} bytes, as of {at}")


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
