# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `backup` command, which writes or verifies an encrypted backup of the cluster."""

import shlex
import sys
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.backup_options import Place, bandwidth, refuse_for_archive, retention
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import columns, emit_json, one_line
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.backup.archives.archive import Contents
    from meshctl.backup.archives.offsite import Location
    from meshctl.backup.envelope import DamagedError, Envelope
    from meshctl.backup.operations.to_archive import BackupCluster
    from meshctl.topology import Topology

VERDICTS = ("the backup is written", "the backup is NOT complete; the archive lists what is missing")
LEFT_OUT = "not in the backup: "

passphrase_option = click.option(
    "--passphrase-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Use the first line of this file as a passphrase instead of public keys. The file must have mode 0600.",
)
recipient_option = click.option(
    "--to", "recipients", multiple=True, metavar="RECIPIENT", help="Also encrypt to this age or SSH public key."
)


@click.command(
    short_help="Write or verify an encrypted backup.",
    epilog=examples("backup --out restic:/mnt/nas/home", "backup --volumes --out /srv/backups --keep 7"),
)
@topology_argument
@click.option(
    "--out",
    type=Place(dir_okay=True),
    help="restic:REPOSITORY, which the hosts write. For an archive, a new file, a directory or rclone:REMOTE:DIRECTORY "
    "(default: the current directory).",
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
    "--volumes",
    is_flag=True,
    help="Include instances, volumes, snapshots, images, CephFS and S3, as a repository always does. Only the changes "
    "since the last backup in --out are saved.",
)
@click.option(
    "--without",
    multiple=True,
    type=click.Choice(["local", "images", "cephfs", "s3"]),
    help="With --volumes, leave out local pools, images, CephFS or S3; may be repeated.",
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
    A backup to a repository resumes when it is repeated. An archive has the guests' data only with --volumes.
    """
    from meshctl.backup.archives.target import archive_location
    from meshctl.cli.commands import backup_repository
    from meshctl.topology import load

    loaded = load(topology)
    if isinstance(archive, str):
        return backup_repository.verify(options, loaded, archive)
    if archive:
        found = archive_location(archive, loaded)
        return _verify(options, loaded, found, key_for(options, loaded, found, settings["passphrase_file"]))
    if isinstance(out, str):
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
    envelope = envelope_of(options, loaded, settings["recipients"], settings["passphrase_file"], again=True)
    file, entry = new_archive(destination(out, loaded), loaded, envelope, volumes=volumes)
    operation = BackupCluster(file, envelope, settings["mon_store"], entry, settings["without"])
    code = _write(options, loaded, operation, settings["keep"])
    if settings["keep"] and not code:
        for file in prune(operation.path.parent, loaded.cluster, settings["keep"]):
            echo(f"deleted: {file}", err=True)
    return code


def _write(options: Options, topology: "Topology", operation: "BackupCluster", keep: int | None) -> int:
    from meshctl.cli import converge

    path = operation.path
    words = f" --volumes --out {shlex.quote(str(path.parent))}" if operation.volumes else ""
    words += "".join(f" --without {kind}" for kind in operation.without) + (f" --keep {keep}" if keep else "")
    code = converge.run(converge.Job("backup", topology, options, operation, words, verdicts=VERDICTS, some=True))
    contents = operation.contents
    if contents and not options.json:
        echo(f"{operation.path}: {len(contents.members)} files, {operation.size / 1e6:.1f} MB encrypted")
        show_omissions(contents)
    return code or (UNHEALTHY if contents and contents.missing else 0)


def show_omissions(contents: "Contents") -> None:
    for line in contents.missing:
        echo(f"missing: {line}")
    for line in contents.left_out:
        echo(f"{LEFT_OUT}{one_line(line)}")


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


def warn_if_incomplete(path: "Location", contents: "Contents") -> "DamagedError | None":
    """Print what an incomplete archive lacks, and return its error. Return None for a complete archive."""
    from meshctl.backup.operations.restore import incomplete_error

    if not contents.missing:
        return None
    for line in contents.missing:
        echo(f"missing in the archive: {one_line(line)}", err=True)
    error = incomplete_error(path, contents)
    echo(f"warning: {error.message}. {error.advice}", err=True)
    return error


def envelope_of(
    options: Options, topology: "Topology | None", recipients: tuple[str, ...], file: Path | None, *, again: bool
) -> "Envelope":
    """Return the keys or the passphrase with which to encrypt or decrypt an archive.

    `again` is true for a new archive, whose passphrase must be typed twice. If neither keys nor a passphrase file are
    available, the operator is prompted. Raises UsageError if there is no terminal for the prompt.
    """
    from meshctl.backup.envelope import Envelope
    from meshctl.errors import UsageError
    from meshctl.secrets import Seal

    known = Envelope(Seal(tuple(topology.secrets.age_recipients if topology else ()), options.age_identity))
    if file:
        return Envelope(known.seal, passphrase_in(file, new=again))
    try:
        envelope = known.to(recipients)
    except ValueError as error:
        raise UsageError(str(error), advice="--to takes a public key that starts with age1 or ssh-ed25519.") from error
    if (envelope.closes and again) or (envelope.opens and not again):
        return envelope
    if not sys.stdin.isatty():
        raise UsageError(
            "the archive has no recipient (public key) and no passphrase, so it cannot be encrypted"
            if again
            else "there is no key or passphrase to decrypt the archive with",
            advice="Set secrets.age_recipients in the topology, or pass --to or --passphrase-file."
            if again
            else "Pass --age-identity or --passphrase-file.",
        )
    question = f"Passphrase for the backup of {topology.cluster}" if topology else "Passphrase"
    return Envelope(known.seal, str(click.prompt(question, hide_input=True, confirmation_prompt=again, err=True)))


def key_for(options: Options, topology: "Topology | None", archive: "Location", file: Path | None) -> "Envelope":
    """Return what decrypts an archive. Raises UsageError for a missing local archive, before any question."""
    from meshctl.errors import UsageError

    if isinstance(archive, Path) and not archive.exists():
        raise UsageError(f"{archive} can't be read: No such file or directory")
    return envelope_of(options, topology, (), file, again=False)


def passphrase_in(file: Path, *, new: bool) -> str:
    """Return the passphrase in the first line of a file.

    Raises SecretsError if other users can read the file or the line is empty. `new` is true if the passphrase will
    encrypt a new archive. In that case the passphrase must also be plain UTF-8, so that it can be typed later.
    """
    from meshctl.errors import SecretsError
    from meshctl.secrets import read_private_file

    content = read_private_file(file, "passphrase file")
    first = content.decode("utf-8", "replace").partition("\n")[0].strip()
    if new and not set("\ufeff\ufffd\0").isdisjoint(first):
        raise SecretsError(
            f"the passphrase file {file} is not plain UTF-8, so the passphrase could not be typed later",
            advice="Save the file as UTF-8 without a byte-order mark.",
        )
    if not first:
        raise SecretsError(f"{file} has no passphrase in its first line")
    return first


def lines(path: "Location", contents: "Contents") -> Iterator[str]:
    """Yield the text listing of a verified archive."""
    verdict = "INCOMPLETE" if contents.missing else "intact"
    yield f"{path} is {verdict}: {contents.cluster}, {contents.at}, by {contents.by}"
    rows = [
        [member.name, str(member.size), member.sha256[:12]]
        for member in contents.members
        if not member.name.endswith((".diff.gz", ".part.gz"))
    ]
    yield columns(sorted(rows))
    if contents.stamp:
        base = f", containing the changes since the archive of {contents.base}" if contents.base else ""
        yield f"and {len(contents.members) - len(rows)} chunks of volume data{base}"
    yield from (f"missing: {line}" for line in contents.missing)
    yield from (f"{LEFT_OUT}{one_line(line)}" for line in contents.left_out)


def as_json(path: "Location | str", contents: "Contents") -> dict[str, Any]:
    """Return the JSON output of `backup --verify`, without the `schema` key."""
    return {
        "ok": not contents.missing,
        "file": str(path),
        "cluster": contents.cluster,
        "at": contents.at,
        "by": contents.by,
        "complete": not contents.missing,
        "members": [asdict(one) for one in contents.members],
        "missing": list(contents.missing),
        "left_out": list(contents.left_out),
    }
