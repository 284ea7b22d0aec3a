# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `support` command, which writes an archive for a bug report."""

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.commands import doctor, status
from meshctl.cli.examining import patience, reachable_hosts
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.since import log_timeout_option, since_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json, one_line
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.operations.support.contents import Contents
    from meshctl.topology import Topology


@click.command(
    short_help="Write an archive for a bug report.",
    epilog=examples("support", "support --since 3d --anonymize --out support.tar.gz"),
)
@topology_argument
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The archive to create (default: meshctl-support-TIME.tar.gz).",
)
@since_option
@click.option("--anonymize", is_flag=True, help="Replace names and addresses with the same aliases in all files.")
@log_timeout_option
@click.pass_obj
def support(
    options: Options, topology: Path, *, out: Path | None, since: datetime | None, anonymize: bool, timeout: float
) -> None:
    """Write the topology, versions, status, diagnosis, timeline and logs to one archive, with secrets removed.

    The command works while hosts are down. It changes nothing on the hosts, and does not send the archive anywhere.
    """
    import asyncio

    from meshctl.operations.support.archive import write_archive
    from meshctl.topology import load

    out = out or Path(f"meshctl-support-{datetime.now().astimezone():%Y%m%d-%H%M%S}.tar.gz")
    check_new(out)
    loaded = load(topology)
    contents = asyncio.run(_collect(loaded, options, since, patience(loaded, timeout), anonymize=anonymize))
    write_archive(out, contents.members)
    if options.json:
        files = [{"name": one.name, "description": one.description} for one in contents.members]
        emit_json(
            "support", {"file": str(out), "contents": files, "notes": contents.notes, "aliases": contents.aliases}
        )
    else:
        _show_contents(out, contents)


async def _collect(
    topology: "Topology", options: Options, since: datetime | None, seconds: float, *, anonymize: bool
) -> "Contents":
    from meshctl.condition.gather import examine
    from meshctl.condition.hosts import with_deadline
    from meshctl.condition.prognosis import prognosis
    from meshctl.condition.timeline.build import fetch_timeline
    from meshctl.operations.support.archive import Member
    from meshctl.operations.support.contents import assemble, host_files

    async with reachable_hosts(topology, options, seconds) as (cluster, away):
        found = await examine(cluster, away, patience=seconds)
        timeline = await fetch_timeline(cluster, away, seconds, since)
        collected = [
            Member("status.json", "output of `meshctl status`", status.as_json(found)),
            Member("doctor.json", "output of `meshctl doctor`", doctor.as_json(found, prognosis(found))),
            *await host_files(with_deadline(cluster, away, seconds), timeline.since),
        ]
    return assemble(topology, cluster.state, timeline, collected, anonymize=anonymize)


def _show_contents(out: Path, contents: "Contents") -> None:
    echo(f"{out} contains:")
    echo(columns([(one.name, one.description) for one in contents.members]))
    if contents.aliases:
        echo("These names were replaced. This list is not in the archive.")
        click.echo(columns([(alias, one_line(name)) for name, alias in contents.aliases.items()]))
    else:
        echo("The archive contains names and addresses. Pass --anonymize to replace them.")
    for note in contents.notes:
        echo(f"note: {one_line(note)}")
    echo("Secrets were removed. Look through the files before you publish them.")
