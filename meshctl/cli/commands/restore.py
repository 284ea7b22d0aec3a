# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `restore-backup` command, which restores the topology file or the cluster's contents from a backup."""

import shlex
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.backup_keys import key_for
from meshctl.cli.backup_options import Place, at_option, in_repository, refuse_for_archive
from meshctl.cli.files import write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import ask, must_ask, yes_option
from meshctl.cli.topology_path import future_topology_argument
from meshctl.cli.view.backup_contents import LEFT_OUT, warn_if_incomplete
from meshctl.cli.view.output import emit_json, one_line
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.backup.archives.archive import Contents
    from meshctl.backup.operations.restore import RestoreBackup
    from meshctl.backup.repository.inventory import Inventory
    from meshctl.backup.repository.stored import Stored
    from meshctl.backup.repository.workers import Worker
    from meshctl.contract.backup import Saved
    from meshctl.topology import Topology

VERDICTS = ("the backup is restored", "the backup is NOT restored completely")

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command(
    "restore-backup",
    short_help="Restore missing instances and data from a backup.",
    epilog=examples("restore-backup restic:/mnt/nas/home --only web1", "restore-backup backup.tar.age"),
)
@future_topology_argument
@click.argument("archive", metavar="BACKUP", type=Place())
@at_option
@click.option(
    "--only",
    multiple=True,
    metavar="[PROJECT/]NAME",
    help="Restore only this instance, volume, cephfs:NAME or s3:BUCKET; may be repeated.",
)
@click.option(
    "--roll-back",
    is_flag=True,
    help="Replace the instances in --only and their volumes. Their present state is kept, stopped, as NAME-old.",
)
@click.option("--passphrase-file", type=_FILE, help="Decrypt the archive with the passphrase in this file.")
@yes_option
@click.pass_obj
def restore_backup(
    options: Options,
    topology: Path,
    archive: Path | str,
    *,
    at: datetime | None,
    only: tuple[str, ...],
    roll_back: bool,
    passphrase_file: Path | None,
    yes: bool,
) -> int:
    """Restore instances, volumes, networks, projects, CephFS and S3 into a working cluster. Nothing is overwritten.

    BACKUP is restic:REPOSITORY or an archive. An interrupted restore continues when it is repeated.

    If the file TOPOLOGY does not exist, the command restores only that file and the cluster's CA, without contacting
    any host. In that case, run `meshctl bootstrap --skip-instances` and then run this command again.
    """
    import asyncio

    from meshctl.backup.operations.restore import RestoreBackup
    from meshctl.cli import converge
    from meshctl.errors import UsageError
    from meshctl.topology import load

    if roll_back and not only:
        raise UsageError("--roll-back needs --only", advice="Name each instance that must be rolled back with --only.")
    loaded = load(topology) if topology.exists() else None
    asking = loaded and must_ask(options, yes=yes)
    more = [f"--only={name}" for name in only]
    if passphrase_file:
        more.append(f"--passphrase-file={passphrase_file}")
    if roll_back:
        more.append("--roll-back")
    if isinstance(archive, str):
        saved = _open_repository(options, loaded, archive, only, at)
        contents, operation = saved.contents, RestoreBackup([saved], incomplete=saved.incomplete)
        more.append(f"--at={saved.point}")
    else:
        refuse_for_archive(at=at)
        contents, operation = _open_archive(options, loaded, archive, passphrase_file)
    for line in contents.left_out:
        echo(f"{LEFT_OUT}{one_line(line)}", err=True)
    words, operation.only, operation.roll_back = f" {shlex.join([str(archive), *more])}", only, roll_back
    if loaded is None:
        return _unpack(options, topology, operation.chain[-1], words)
    if asking and asyncio.run(_show(options, loaded, operation)):
        ask(options, loaded, f"Restore these items from the backup of {contents.at} in")
    code = converge.run(converge.Job("restore-backup", loaded, options, operation, words, VERDICTS, majority=True))
    if operation.differences and not options.json:
        echo("\n  * ".join(("A rebuilt cluster differs from the original:", *operation.differences)))
    return code


def _open_archive(
    options: Options, topology: "Topology | None", archive: Path, passphrase_file: Path | None
) -> "tuple[Contents, RestoreBackup]":
    from meshctl.backup.archives.target import archive_location
    from meshctl.backup.operations.restore import RestoreBackup, bases, open_archive
    from meshctl.errors import UsageError

    envelope = key_for(options, topology, file := archive_location(archive, topology), passphrase_file)
    contents, saved = open_archive(file, envelope)
    incomplete = warn_if_incomplete(file, contents)
    if topology and contents.cluster != topology.cluster:
        raise UsageError(f"{archive} is a backup of {contents.cluster}, not of {topology.cluster}")
    return contents, RestoreBackup([*(bases(file, contents, envelope) if topology else ()), saved], (), incomplete)


def _open_repository(
    options: Options, topology: "Topology | None", place: str, only: tuple[str, ...], at: datetime | None
) -> "Stored":
    from meshctl.backup.repository.choosing import Choice

    async def read(worker: "Worker", inventory: "Inventory") -> "Stored":
        choice = Choice(inventory, only, at, partial(echo, err=True))
        return await choice.open_for_restoring(worker, options.age_identity)

    saved = in_repository(options, topology, place, read)
    for line in () if only else saved.contents.missing:
        echo(f"missing in the backup: {one_line(line)}", err=True)
    return saved


async def _show(options: Options, topology: "Topology", operation: "RestoreBackup") -> bool:
    """List the archived items that the cluster lacks, and return whether there are any."""
    from meshctl.operations.job import inspect_cluster

    async with inspect_cluster(options, topology, some=True) as cluster:
        aside = await operation.survey_rollback(cluster) if operation.roll_back else {}
        if not (listed := [what for one in aside.values() for what in one.what]):
            await operation.survey(cluster, lambda text: echo(f"note: {one_line(text)}", err=True))
            listed = operation.lacking
    for what in listed:
        echo(f"  {one_line(what)}", err=True)
    return bool(listed)


def _unpack(options: Options, file: Path, saved: "Saved", words: str) -> int:
    """Restore the topology file. Also restore each CA, unless the state directory already contains it.

    SSH host keys are not restored, because new hosts have different keys.
    """
    from meshctl.pki.ca import CA_FILE, KEY_FILE, NEXT_FILE, RESTORED_FILE, Authority
    from meshctl.textfile import decode
    from meshctl.topology import load

    write_new(file, decode(next(content for name, content in saved.files.items() if name.startswith("topology/"))))
    topology = load(file)
    state, written = options.state(topology), [str(file)]
    for name in () if state.read_secret(CA_FILE) else (KEY_FILE, NEXT_FILE, CA_FILE):
        if content := saved.files.get(f"operator/{name}"):
            state.write_secret(name, content)
            written.append(str(state.path / name))
    https_ca = Authority.parse(saved.files.get(f"operator/{RESTORED_FILE}", b"").decode())
    if https_ca and not state.read_secret(RESTORED_FILE):
        https_ca.save(state, RESTORED_FILE, only_copy=False)
        written.append(str(state.path / RESTORED_FILE))
    if options.json:
        emit_json("restore-backup-files", {"written": written})
    skip = " --skip-instances" if topology.incus.instances else ""
    then = (options.line("bootstrap", topology, skip), options.line("restore-backup", topology, words))
    echo("".join(f"written: {path}\n" for path in written), err=True)
    for line in _lacking_files(topology):
        echo(line, err=True)
    echo("\n  ".join(("No host was changed. Adjust the topology if the new hosts differ, then run:", *then)), err=True)
    return 0


def _lacking_files(topology: "Topology") -> list[str]:
    from meshctl.topology.named_files import named_files

    return [
        f"not in the archive: {file.path}. Provide this file, or delete {_removable(file.key)} from {topology.source}."
        for file in named_files(topology)
        if not file.path.exists()
    ]


def _removable(key: str) -> str:
    """Return the part of the topology to delete. An image entry is invalid without its file."""
    is_image = key.startswith("incus.images.")
    return f"{key.removesuffix('.file')} (the restore brings back an archived image)" if is_image else key
