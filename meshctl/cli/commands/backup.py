# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `backup` command, which writes or verifies an encrypted backup of the cluster."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.backup_keys import envelope_of, key_for, passphrase_option, recipient_option
from meshctl.cli.backup_options import Place, bandwidth, refuse_for_archive, retention
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.backup_contents import as_json, lines, show_omissions
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.backup.archives.offsite import Location
    from meshctl.backup.envelope import Envelope
    from meshctl.backup.operations.to_archive import BackupCluster
    from meshctl.topology import Topology

VERDICTS = ("the backup is written", "the backup is NOT complete; the archive lists what is missing")


@click.command(
    short_help="Write or verify an encrypted backup.",
    epilog=examples("backup --out restic:/mnt/nas/home", "backup --out /srv/backups --keep 7"),
)
@topology_argument
@click.option(
    "--out",
    type=Place(dir_okay=True),
    help="restic:REPOSITORY, which the hosts write. For an archive, a directory or rclone:REMOTE:DIRECTORY "
    "(default: the current directory). With --no-volumes, it may also be a new file.",
)
@click.option(
    "--keep",
    type=retention,
    metavar="N",
    help="After a complete backup, keep the last N with the same data. A repository also takes days=7,months=12.",
)
@click.option("--only", multiple=True, metavar="NAME", help="Save only this guest to the repository; may be repeated.")
@click.option("--exclude", multiple=True, metavar="NAME", help="Leave this guest or volume out; may be repeated.")
@click.option("--limit", type=bandwidth, metavar="RATE", help="Upload to the repository at this rate, such as 40Mbit.")
@click.option("--new-repository", is_flag=True, help="Create the repository again if the earlier one is gone.")
@click.option("--new-password", is_flag=True, help="First replace the repository's password, as after a theft.")
@recipient_option
@passphrase_option
@click.option(
    "--mon-store",
    is_flag=True,
    help="Also copy the database of one Ceph monitor. meshctl stops that monitor during the copy.",
)
@click.option(
    "--volumes/--no-volumes",
    default=True,
    help="Include instances, volumes, snapshots, images, CephFS and S3, which is the default. Only the changes since "
    "the last backup in --out are saved. With --no-volumes, an archive holds only the configuration.",
)
@click.option(
    "--without",
    multiple=True,
    type=click.Choice(["local", "images", "cephfs", "s3", "history", "unmanaged"]),
    help="Leave out this kind of data; may be repeated. Any other data that a backup lacks makes it incomplete.",
)
@click.option(
    "--verify",
    "archive",
    type=Place(),
    help="Do not write a backup. Read back this repository, or this archive and those that it depends on.",
)
@click.pass_obj
def backup(
    options: Options,
    /,
    topology: Path,
    *,
    out: Path | str | None,
    volumes: bool,
    archive: Path | str | None,
    **settings: Any,
) -> int:
    """Back up the guests' data, Ceph's keys and maps, the OVN and Incus databases, the CA and the topology.

    The backup is encrypted for the public keys in the topology's secrets.age_recipients, and the cluster keeps running.
    A backup to a repository resumes when it is repeated. A backup that lacks data which you have not excluded
    exits with 4, and deletes no older backup.
    """
    from meshctl.backup.archives.target import archive_location
    from meshctl.cli.commands import backup_repository
    from meshctl.errors import UsageError
    from meshctl.topology import load

    loaded = load(topology)
    if isinstance(archive, str):
        return backup_repository.verify(options, loaded, archive)
    if archive:
        found = archive_location(archive, loaded)
        return _verify(options, loaded, found, key_for(options, loaded, found, settings["passphrase_file"]))
    if isinstance(out, str):
        if not volumes:
            raise UsageError("a repository always has the volumes", advice="Use --exclude or --without.")
        return backup_repository.write(options, loaded, out, settings)
    return _write_archive(options, loaded, out, settings, volumes=volumes)


def _write_archive(
    options: Options, loaded: "Topology", out: Path | None, settings: dict[str, Any], *, volumes: bool
) -> int:
    from meshctl.backup.archives.series import prune
    from meshctl.backup.archives.target import destination, new_archive
    from meshctl.backup.operations.to_archive import BackupCluster

    periods = {"keep with periods": not isinstance(settings["keep"], int | None)}
    keys = ("only", "exclude", "limit", "new_repository", "new_password")
    refuse_for_archive(**{key.replace("_", "-"): settings[key] for key in keys}, **periods)
    target = destination(out, loaded)
    if volumes:
        _require_public_key(loaded, settings)
    envelope = envelope_of(options, loaded, settings["recipients"], settings["passphrase_file"], again=True)
    file, entry = new_archive(target, loaded, volumes=volumes)
    operation = BackupCluster(file, envelope, settings["mon_store"], entry, settings["without"])
    code = _write(options, loaded, operation, settings["keep"])
    if settings["keep"] and not code:
        for file in prune(operation.path.parent, loaded.cluster, settings["keep"]):
            echo(f"deleted: {file}", err=True)
    return code


def _require_public_key(topology: "Topology", settings: dict[str, Any]) -> None:
    """Refuse before a passphrase is asked for. With one, the whole archive would have to fit into memory."""
    from meshctl.errors import UsageError

    if settings["passphrase_file"] or not (topology.secrets.age_recipients or settings["recipients"]):
        raise UsageError(
            "an archive with the guests' data needs a public key, and cannot use a passphrase",
            advice="Create a key with `age-keygen -o KEY`, and add its public key to secrets.age_recipients or pass it "
            "with --to. To save only the configuration, pass --no-volumes.",
        )


def _write(options: Options, topology: "Topology", operation: "BackupCluster", keep: int | None) -> int:
    from meshctl.cli import converge

    path = operation.path
    words = f" --out {shlex.quote(str(path.parent))}" if operation.volumes else " --no-volumes"
    words += "".join(f" --without {kind}" for kind in operation.without) + (f" --keep {keep}" if keep else "")
    code = converge.run(converge.Job("backup", topology, options, operation, words, verdicts=VERDICTS, some=True))
    contents = operation.contents
    if contents and not options.json:
        echo(f"{operation.path}: {len(contents.members)} files, {operation.size / 1e6:.1f} MB encrypted")
        show_omissions(contents)
    return code or (UNHEALTHY if contents and contents.missing else 0)


def _verify(options: Options, topology: "Topology", path: "Location", envelope: "Envelope") -> int:
    from meshctl.backup.archives.archive import inspect
    from meshctl.backup.operations.restore import bases, incomplete_error
    from meshctl.errors import UsageError

    contents = inspect(path, envelope)
    if contents.cluster != topology.cluster:
        raise UsageError(f"{path} is a backup of {contents.cluster}, not of {topology.cluster}")
    bases(path, contents, envelope)
    if options.json:
        emit_json("backup-verify", as_json(path, contents))
    else:
        echo_lines(lines(path, contents))
    if not contents.missing:
        return 0
    echo(incomplete_error(path, contents).advice, err=True)
    return UNHEALTHY
