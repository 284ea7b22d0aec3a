# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `backup` command, which writes or verifies an encrypted archive of the cluster."""

import re
import shlex
import sys
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.files import check_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import columns, emit_json, one_line
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.operations.archive import Contents
    from meshctl.operations.backup import BackupCluster
    from meshctl.operations.envelope import DamagedError, Envelope
    from meshctl.services.backups.offsite import Location
    from meshctl.services.backups.series import Entry
    from meshctl.topology import Topology

VERDICTS = ("the backup is written", "the backup is NOT complete; the archive lists what is missing")
LEFT_OUT = "not in the backup: "

_REMOTE = re.compile(r"-$|[\w.-]+@[\w.-]+:|[a-z][a-z0-9]*:/")
"""The pattern of unsupported destinations: `-` for standard output, scp targets and URLs."""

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
    epilog=examples("backup --out /srv/backups", "backup --volumes --out /srv/backups --keep 7"),
)
@topology_argument
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    help="New file, directory, or rclone:REMOTE:DIRECTORY for S3 or SFTP (default: the current directory).",
)
@click.option(
    "--keep",
    type=click.IntRange(1),
    metavar="N",
    help="After a complete backup, keep this cluster's newest N complete archives in --out and those they need.",
)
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
    help="Include instances, volumes, snapshots, images, CephFS and S3. Only the changes since "
    "the last archive in --out are saved.",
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
    type=click.Path(path_type=Path, dir_okay=False),
    help="Do not write a backup. Check this archive and the archives that it depends on, and list its contents.",
)
@click.pass_obj
def backup(
    options: Options,
    /,
    topology: Path,
    *,
    out: Path | None,
    mon_store: bool,
    volumes: bool,
    archive: Path | None,
    **settings: Any,
) -> int:
    """Back up Ceph's keys, configuration and maps, the OVN and Incus databases, the CA and the topology.

    The archive is encrypted with a passphrase or with the public keys in the topology's secrets.age_recipients. It is
    never stored unencrypted. The cluster keeps running. Instance data is included only with --volumes.
    """
    from meshctl.operations.backup import BackupCluster
    from meshctl.services.backups.series import prune
    from meshctl.topology import load

    loaded = load(topology)
    if archive:
        found = archive_location(archive, loaded)
        return _verify(options, loaded, found, key_for(options, loaded, found, settings["passphrase_file"]))
    envelope = envelope_of(options, loaded, settings["recipients"], settings["passphrase_file"], again=True)
    target = _destination(out, loaded)
    entry = _next_archive(target or Path(), loaded, envelope) if volumes else None
    operation = BackupCluster(_file(target, loaded, entry), envelope, mon_store, entry, settings["without"])
    code = _write(options, loaded, operation, settings["keep"])
    if settings["keep"] and not code:
        for file in prune(operation.path.parent, loaded.cluster, settings["keep"]):
            echo(f"deleted: {file}", err=True)
    return code


def archive_location(path: Path, topology: "Topology | None") -> "Location":
    """Convert an archive path from the command line to a local path or an rclone path.

    If the topology sets `backup.rclone_config` and that file exists, rclone reads its remotes from that file.
    """
    from meshctl.services.backups.offsite import location
    from meshctl.topology.named_files import named_files

    files = (one.path for one in (named_files(topology) if topology else ()) if one.key == "backup.rclone_config")
    return location(str(path), next((str(file) for file in files if file.exists()), ""))


def _destination(out: Path | None, topology: "Topology") -> "Location | None":
    """Return the backup destination that `--out` specifies.

    Raises UsageError for `-`, a URL or an scp target, which would otherwise be mistaken for a local file name.
    """
    from meshctl.errors import UsageError

    target = out and archive_location(out, topology)
    if isinstance(target, Path) and _REMOTE.match(str(target)) and not target.is_dir():
        advice = "For S3 or SFTP, create a remote with `rclone config`, and write --out rclone:REMOTE:DIRECTORY."
        raise UsageError(f"--out must be a file, a directory or an rclone remote, not {out}", advice=advice)
    return target


def _file(target: "Location | None", topology: "Topology", entry: "Entry | None") -> "Location":
    """Return the path of the new archive.

    A remote directory is created at this point, so that a connection problem is detected before the backup starts.
    """
    from meshctl.services.backups.offsite import RemotePath
    from meshctl.services.backups.series import Entry, now

    if isinstance(target, RemotePath):
        target.mkdir()
        return target / (entry or Entry(topology.cluster, now())).name
    return new_archive_path((target or Path()) / entry.name if entry else target, topology.cluster)


def _next_archive(directory: "Location", topology: "Topology", envelope: "Envelope") -> "Entry":
    from meshctl.errors import UsageError
    from meshctl.services.backups.series import next_entry

    if isinstance(directory, Path) and not directory.is_dir():
        raise UsageError(
            f"{directory} is not a directory",
            advice="With --volumes, --out must be a directory, because backups are incremental.",
        )
    if envelope.passphrase is not None:
        advice = "Set secrets.age_recipients in the topology, or pass --to."
        raise UsageError(
            "--volumes cannot use a passphrase, because all volumes would have to fit into memory", advice=advice
        )
    return next_entry(directory, topology.cluster)


def _write(options: Options, topology: "Topology", operation: "BackupCluster", keep: int | None) -> int:
    from meshctl.cli import converge

    path = operation.path
    words = f" --volumes --out {shlex.quote(str(path.parent))}" if operation.volumes else ""
    words += "".join(f" --without {kind}" for kind in operation.without) + (f" --keep {keep}" if keep else "")
    code = converge.run(converge.Job("backup", topology, options, operation, words, verdicts=VERDICTS, some=True))
    contents = operation.contents
    if contents and not options.json:
        echo(f"{path}: {len(contents.members)} files, {operation.size / 1e6:.1f} MB encrypted")
        for line in contents.missing:
            echo(f"missing: {line}")
        for line in contents.left_out:
            echo(f"{LEFT_OUT}{one_line(line)}")
    return code or (UNHEALTHY if contents and contents.missing else 0)


def _verify(options: Options, topology: "Topology", path: "Location", envelope: "Envelope") -> int:
    from meshctl.errors import UsageError
    from meshctl.operations.archive import inspect
    from meshctl.operations.restore import bases, incomplete_error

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
    from meshctl.operations.restore import incomplete_error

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
    from meshctl.errors import UsageError
    from meshctl.operations.envelope import Envelope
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


def new_archive_path(out: Path | None, cluster: str) -> Path:
    """Return the path of a new local archive. Raises UsageError if it exists or its directory is missing."""
    from meshctl.services.backups.series import Entry, now

    name = Entry(cluster, now()).name
    path = out / name if out and out.is_dir() else out or Path(name)
    check_new(path)
    return path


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


def as_json(path: "Location", contents: "Contents") -> dict[str, Any]:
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
