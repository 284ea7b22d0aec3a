# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `rehearse` command, which tries a change on a twin of the cluster in the lab."""

import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.backup_options import Place, at_option, refuse_for_archive
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.run_report import begin_report, report_option, write_report
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.wrapping import echo, terminal_width

if TYPE_CHECKING:
    from meshctl.operations.rehearsal.backup_contents import BackupSource
    from meshctl.operations.rehearsal.original import Original
    from meshctl.operations.rehearsal.result import Result
    from meshctl.operations.rehearsal.run import Request
    from meshctl.operations.rehearsal.twin import Twin
    from meshctl.topology import Topology

_FILE = click.Path(path_type=Path, dir_okay=False)
_EXIT_CODES = {"passed": 0, "failed": UNHEALTHY, "inconclusive": 1}


@click.command(
    short_help="Try an edit, upgrade, restore or failure on a twin.",
    epilog=examples("rehearse --apply new.yaml", "rehearse --failures --report failures.html"),
)
@topology_argument
@click.option(
    "--backup", type=Place(), metavar="BACKUP", help="Restore this repository or archive, and start its instances."
)
@at_option
@click.option("--only", multiple=True, metavar="[PROJECT/]NAME", help="Restore only this instance; may be repeated.")
@click.option("--apply", type=_FILE, help="Plan and apply this topology file, which may be TOPOLOGY itself.")
@click.option("--upgrade", is_flag=True, help="Install the updates of FRR, OVN, Ceph and Incus.")
@click.option("--release", metavar="NAME", help="Upgrade to this Debian release.")
@click.option("--backports", is_flag=True, help="Upgrade to the Incus in Debian backports.")
@click.option("--failures", is_flag=True, help="Fail each cable and host in turn, and compare with `doctor`.")
@click.option("--offline", is_flag=True, help="Build the twin from TOPOLOGY without contacting the hosts.")
@click.option(
    "--host-release",
    multiple=True,
    metavar="[HOST=]NAME",
    help="With --offline, the hosts' current release: trixie (the default) or bookworm. May be repeated.",
)
@click.option("--keep", is_flag=True, help="Leave the twin running, so that you can inspect it.")
@report_option
@click.pass_obj
def rehearse(options: Options, /, topology: Path, report: Path | None, **chosen: Any) -> int:
    """Build a twin of the cluster in the lab, try something on it under load, report the result, and remove the twin.

    The twin gets the topology and the Debian releases that the cluster runs now. The real cluster is only read, and the
    twin cannot reach any real network. Trials can be combined, and run in the order of the options below. This command
    requires root.

    Exits with 0 if the rehearsal passed, 4 if it failed, 1 if the twin could not be built, and 6 if the twin does not
    fit on this machine.
    """
    import asyncio

    from meshctl.cli.view.rehearsal import lines
    from meshctl.lab import requirements
    from meshctl.lab.names import paths
    from meshctl.operations.rehearsal.original import from_file
    from meshctl.topology import load

    loaded = load(topology)
    request = _request(options, loaded, chosen)
    requirements.check()
    with _reserved_lab(options, loaded) as lab:
        if report:
            begin_report(report)
        offline = chosen["offline"]
        original = from_file(loaded, chosen["host_release"]) if offline else asyncio.run(_read_cluster(options, loaded))
        try:
            result = asyncio.run(_rehearse(options, lab, original, request))
        except (asyncio.CancelledError, KeyboardInterrupt):
            raise interruption(lab, loaded, twin_exists=paths(lab).base.exists()) from None
    if options.json:
        emit_json("rehearse", result.as_json())
    else:
        click.echo("\n".join(lines(result, coloured(sys.stdout), terminal_width(sys.stdout))), color=True)
    if report:
        write_report(report, result)
    return _EXIT_CODES[result.verdict]


def interruption(lab: str, topology: "Topology", *, twin_exists: bool) -> click.Abort:
    """Return the error for an interrupted rehearsal, which cannot be resumed."""
    from meshctl.cli.failures import Interrupted

    if twin_exists:
        command = Options(lab=lab).line("lab down", topology)
        return Interrupted(f"The twin still exists. Remove it before the next rehearsal: {command}")
    return Interrupted("The twin was removed. A new rehearsal starts from the beginning.")


def _request(options: Options, topology: "Topology", chosen: Mapping[str, Any]) -> "Request":
    from meshctl.errors import UsageError
    from meshctl.operations.rehearsal.run import Request
    from meshctl.topology import load

    for option, needed in (("only", "backup"), ("at", "backup"), ("host_release", "offline")):
        if chosen[option] and not chosen[needed]:
            raise UsageError(f"--{option.replace('_', '-')} can be used only with --{needed}")
    upgrade = _upgrade_arguments(chosen)
    if upgrade is None and not (chosen["backup"] or chosen["apply"] or chosen["failures"]):
        advice = "Add --apply FILE, --upgrade, --release NAME, --backports, --backup ARCHIVE or --failures."
        raise UsageError("there is nothing to rehearse", advice=advice)
    backup = chosen["backup"] and _backup_source(options, topology, chosen)
    return Request(backup, chosen["apply"] and load(chosen["apply"]), upgrade, chosen["failures"], chosen["keep"])


def _upgrade_arguments(chosen: Mapping[str, Any]) -> list[str] | None:
    from meshctl.errors import UsageError
    from meshctl.operations.release import target_release

    if chosen["release"] and chosen["backports"]:
        raise UsageError("--release and --backports cannot be used together", advice="Rehearse one upgrade at a time.")
    if chosen["release"]:
        return [f"--release={target_release(chosen['release']).codename}"]
    if chosen["backports"]:
        return ["--backports"]
    return [] if chosen["upgrade"] else None


def _backup_source(options: Options, topology: "Topology", chosen: Mapping[str, Any]) -> "BackupSource":
    from meshctl.backup.archives.target import archive_location
    from meshctl.backup.envelope import Envelope
    from meshctl.backup.repository.access import access_for
    from meshctl.errors import UsageError
    from meshctl.lab.names import LABS
    from meshctl.operations.rehearsal.backup_contents import BackupSource
    from meshctl.operations.rehearsal.repository_copy import RepositoryCopy
    from meshctl.secrets import Seal

    if not options.age_identity:
        advice = "Pass --age-identity. An archive with a passphrase cannot be rehearsed, because it has no volumes."
        raise UsageError("there is no key to decrypt the archive with", advice=advice)
    envelope, directory = (
        Envelope(Seal((), options.age_identity)),
        LABS.parent / f"rehearsed-{options.lab or topology.cluster}",
    )
    if isinstance(place := chosen["backup"], str):
        return BackupSource(
            RepositoryCopy(access_for(place, topology), chosen["at"], directory), envelope, chosen["only"]
        )
    refuse_for_archive(at=chosen["at"])
    return BackupSource(archive_location(place, topology), envelope, chosen["only"])


@contextmanager
def _reserved_lab(options: Options, topology: "Topology") -> Iterator[str]:
    """Yield the name of the twin's lab. Raises LabError if a lab or another rehearsal already uses that name."""
    from meshctl.lab.errors import LabError
    from meshctl.lab.locks import held_for_life
    from meshctl.lab.names import paths
    from meshctl.operations.rehearsal.twin import twin_name

    name = twin_name(options.lab or topology.cluster)
    directory = paths(name).base
    with held_for_life(Path(f"/run/meshctl-{name}.lock")) as free:
        if not free:
            raise LabError(f"another rehearsal is using the lab {name}", advice="Try again when it has finished.")
        if directory.exists():
            advice = f"If you no longer need that lab, remove it: {Options(lab=name).line('lab down', topology)}"
            raise LabError(f"the lab {name} already exists", advice=advice)
        yield name


async def _read_cluster(options: Options, topology: "Topology") -> "Original":
    """Read the real cluster through read-only hosts, without writing to its state directory."""
    from meshctl.errors import HostError, HostsError
    from meshctl.operations.connection import connect_for_job
    from meshctl.operations.job import read_only_cluster
    from meshctl.operations.rehearsal.original import OFFLINE, from_hosts
    from meshctl.state import VolatileState

    state = VolatileState(options.state(topology).path)
    try:
        async with connect_for_job(topology, options, state, accept_new=False, some=True) as hosts:
            return await from_hosts(read_only_cluster(topology, hosts, state))
    except (HostError, HostsError) as error:
        error.advice = f"{error.advice}\n{OFFLINE}".strip()
        raise


def lab_twin(lab: str, topology: "Topology", log: Callable[[str], None]) -> "Twin":
    """Return the twin in a lab. It inherits no global options, so it cannot use the real keys or state directory."""
    from meshctl.operations.connection import connect_all_hosts
    from meshctl.operations.rehearsal.twin import Twin

    options = Options(lab=lab)
    return Twin(lab, topology, lambda now: connect_all_hosts(now, options, options.state(now), accept_new=False), log)


async def _rehearse(options: Options, lab: str, original: "Original", request: "Request") -> "Result":
    import asyncio
    import signal

    from meshctl.backup.archives.offsite import RemotePath
    from meshctl.operations.rehearsal import run
    from meshctl.operations.rehearsal.repository_copy import RepositoryCopy
    from meshctl.operations.run_log import RunLog

    began = time.monotonic()

    def progress(text: str) -> None:
        echo(f"{time.monotonic() - began:5.0f}s  {text}", err=True)

    with RunLog(filter(None, [options.log_file])) as log:
        twin = lab_twin(lab, original.topology, log.write)
        twin.verbose = options.verbose > 0
        if request.backup and isinstance(archive := request.backup.archive, RemotePath) and archive.config:
            twin.environment = {"RCLONE_CONFIG": archive.config}
        task = asyncio.create_task(run.rehearse(original, request, twin, progress))
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)  # CI cancels jobs with SIGTERM.
        try:
            return await task
        finally:
            if request.backup and isinstance(request.backup.archive, RepositoryCopy):
                request.backup.archive.remove()
