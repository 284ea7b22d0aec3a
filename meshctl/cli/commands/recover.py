# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `recover` command, which turns the last surviving host into a single-node cluster."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.backup_keys import envelope_of, passphrase_option, recipient_option
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo_lines
from meshctl.cli.virtual import refuse_vm_disks

if TYPE_CHECKING:
    from meshctl.operations.recover import RecoveryState
    from meshctl.topology import Topology


@click.command(
    short_help="Recover the cluster on its last surviving host.",
    epilog=examples("recover --backup /srv/backups"),
)
@topology_argument
@click.option("--yes", metavar="CLUSTER", help="Confirm with the cluster's name instead of being asked.")
@click.option(
    "--backup", "out", type=click.Path(path_type=Path), help="File or directory for the backup that is taken first."
)
@recipient_option
@passphrase_option
@click.option(
    "--no-backup", is_flag=True, help="Skip the backup. Copies of the databases are still kept on the surviving host."
)
@click.pass_obj
def recover(
    options: Options,
    /,
    topology: Path,
    *,
    yes: str | None,
    out: Path | None,
    recipients: tuple[str, ...],
    passphrase_file: Path | None,
    no_backup: bool,
) -> int:
    """Run Ceph, OVN and Incus as a single-node cluster after all other hosts are permanently lost.

    The surviving host is backed up first. The other hosts are then permanently removed, and must never start again with
    their old disks. Afterwards, bootstrap new or wiped machines in their place.

    The command refuses (exit code 6) if a quorum exists or another host responds. It is safe to run again after an
    interruption.
    """
    import asyncio

    from meshctl.backup.archives.target import new_archive_path
    from meshctl.backup.operations.to_archive import BackupCluster
    from meshctl.cli import converge
    from meshctl.operations.recover import RecoverCluster
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "recover")
    archive = None
    if not no_backup:
        envelope = envelope_of(options, loaded, recipients, passphrase_file, again=True)
        archive = BackupCluster(new_archive_path(out, loaded.cluster), envelope)
    ground = asyncio.run(_consent(options, loaded, yes))
    operation = RecoverCluster(ground, archive)
    headlines = verdicts(loaded, ground)
    code = converge.run(converge.Job("recover", loaded, options, operation, verdicts=headlines, some=True))
    if code == 0:
        forget_keys(options, loaded, [node.management for node in ground.given_up])
    return code


async def _consent(options: Options, topology: "Topology", yes: str | None) -> "RecoveryState":
    """Show and return the state of the surviving host. Raises UsageError unless the operator confirms."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.job import inspect_cluster
    from meshctl.operations.recover import survey

    async with inspect_cluster(options, topology, some=True) as cluster:
        ground = await survey(roles_of(topology), cluster)
        echo_lines(show(topology, ground), err=True)
        await confirm_by_name(topology.cluster, yes, f"remove the lost hosts of {topology.cluster} permanently")
        return ground


def show(topology: "Topology", ground: "RecoveryState") -> Iterator[str]:
    """Yield the lines that describe the planned recovery."""
    names = ", ".join(f"{node.name} ({node.management})" for node in ground.given_up)
    yield f"{ground.survivor.name} will be the only host of {topology.cluster}, with the data that it has now."
    yield f"These hosts will be permanently removed: {names}."
    yield "These machines must never start again with their old disks."
    yield "Data that exists only on these machines is lost, including instances and volumes on their local pools."
    yield f"State of {ground.survivor.name}, by role:"
    yield from (f"  {name}: {one.detail}" for name, one in ground.quorums.items())


def verdicts(topology: "Topology", ground: "RecoveryState") -> tuple[str, str]:
    """Return the summary headlines for a successful and for a failed recovery.

    The headlines must not suggest that the lost hosts can be started again, because the outdated data on their disks
    would damage the cluster.
    """
    name = ground.survivor.name
    return f"{topology.cluster} now runs on {name} alone", f"{topology.cluster} does not run on {name} alone yet"


def forget_keys(options: Options, topology: "Topology", addresses: "Sequence[str]") -> None:
    """Delete the saved SSH host keys of the lost hosts, because new machines will take over their addresses."""
    from meshctl.state import host_of

    state = options.state(topology)
    known = (state.read_secret(state.known_hosts.name) or b"").decode().splitlines(keepends=True)
    kept = [line for line in known if host_of(line) not in addresses]
    if kept != known:
        state.write_secret(state.known_hosts.name, "".join(kept).encode())
