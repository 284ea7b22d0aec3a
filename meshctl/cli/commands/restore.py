# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`restore-backup`: from an archive back to a topology file, and to what was in the cluster."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.commands.backup import LEFT_OUT, envelope_of, located
from meshctl.cli.files import write_new
from meshctl.cli.options import Options, topology_argument
from meshctl.cli.prompt.consent import ask, must_ask, yes_option
from meshctl.cli.view.output import emit_json, one_line

if TYPE_CHECKING:
    from meshctl.contract.backup import Saved
    from meshctl.operations.restore import RestoreBackup
    from meshctl.topology import Topology

VERDICTS = ("the backup is restored", "the backup is NOT restored completely")

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command("restore-backup", short_help="Make again what an archive has and the cluster lacks.")
@topology_argument
@click.argument("archive", metavar="ARCHIVE", type=_FILE)
@click.option(
    "--only",
    multiple=True,
    metavar="[PROJECT/]NAME",
    help="Only this instance or volume, or cephfs:NAME or s3:BUCKET; may be repeated.",
)
@click.option("--passphrase-file", type=_FILE, help="Open it with the passphrase in this file.")
@yes_option
@click.pass_obj
def restore_backup(
    options: Options, topology: Path, archive: Path, *, only: tuple[str, ...], passphrase_file: Path | None, yes: bool
) -> int:
    """Restore instances, volumes, networks, projects, CephFS and S3 into a cluster that works. Overwrites nothing.

    Where there is no file TOPOLOGY, it writes that and the cluster's CA instead, and touches no host: bootstrap, then
    run it again.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.errors import UsageError
    from meshctl.operations.restore import RestoreBackup, bases, opened
    from meshctl.topology import load

    loaded = load(topology) if topology.exists() else None
    asking = loaded and must_ask(options, yes=yes)
    envelope = envelope_of(options, loaded, (), passphrase_file, again=False)
    contents, saved = opened(file := located(archive, loaded), envelope)
    for line in contents.missing:
        click.echo(f"missing in the archive: {one_line(line)}", err=True)
    for line in contents.left_out:
        click.echo(f"{LEFT_OUT}{one_line(line)}", err=True)
    more = [f"--only={name}" for name in only] + ([f"--passphrase-file={passphrase_file}"] if passphrase_file else [])
    words = f" {shlex.join([str(archive), *more])}"
    if loaded is None:
        return _unpack(options, topology, saved, words)
    if contents.cluster != loaded.cluster:
        raise UsageError(f"{archive} is a backup of {contents.cluster}, not of {loaded.cluster}")
    operation = RestoreBackup([*bases(file, contents, envelope), saved], only)
    if asking and asyncio.run(_show(options, loaded, operation)):
        ask(options, loaded, f"Make these as they were at {contents.at} in")
    code = converge.run(converge.Job("restore-backup", loaded, options, operation, words, VERDICTS))
    if operation.differences and not options.json:
        click.echo("\n  * ".join(("A cluster that was built anew differs from the original:", *operation.differences)))
    return code


async def _show(options: Options, topology: "Topology", operation: "RestoreBackup") -> bool:
    """Whether anything is lacking."""
    from meshctl.cli.converge import looking

    async with looking(options, topology) as cluster:
        await operation.survey(cluster, lambda text: click.echo(f"note: {one_line(text)}", err=True))
    for what in operation.lacking:
        click.echo(f"  {one_line(what)}", err=True)
    return bool(operation.lacking)


def _unpack(options: Options, file: Path, saved: "Saved", words: str) -> int:
    """Hosts' SSH keys stay in the archive: new hosts have others. A CA that is here already stays, too."""
    from meshctl.pki.ca import CA_FILE, KEY_FILE, NEXT_FILE
    from meshctl.textfile import decode
    from meshctl.topology import load

    write_new(file, decode(next(content for name, content in saved.files.items() if name.startswith("topology/"))))
    topology = load(file)
    state, written = options.state(topology), [str(file)]
    for name in () if state.read_secret(CA_FILE) else (KEY_FILE, NEXT_FILE, CA_FILE):
        if content := saved.files.get(f"operator/{name}"):
            state.write_secret(name, content)
            written.append(str(state.path / name))
    if options.json:
        emit_json("restore-backup-files", {"written": written})
    then = (options.line("bootstrap", topology), options.line("restore-backup", topology, words))
    click.echo("".join(f"written: {path}\n" for path in written), err=True)
    for line in _lacking_files(topology):
        click.echo(line, err=True)
    click.echo("\n  ".join(("No host was touched. Correct what differs on new hosts, then:", *then)), err=True)
    return 0


def _lacking_files(topology: "Topology") -> list[str]:
    from meshctl.topology.named_files import named_files

    return [
        f"not in the archive: {one.path}. Put it there, or delete {one.key} from {topology.source}."
        for one in named_files(topology)
        if not one.path.exists()
    ]
