# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `why` command, which explains what happened in the cluster."""

import sys
from datetime import datetime
from pathlib import Path

import click

from meshctl.cli.examining import patience, timeline_of
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.since import log_timeout_option, since_option
from meshctl.cli.topology_path import existing_default_topology, optional_topology_argument
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.wrapping import terminal_width


@click.command(
    short_help="Explain what happened, from the logs of all hosts.",
    epilog=examples("why", "why --since 3d --instance web", "why --from support.tar.gz"),
)
@optional_topology_argument
@since_option
@click.option("--instance", metavar="[PROJECT/]NAME", help="Show only the incidents that affected this instance.")
@click.option(
    "--from",
    "archive",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="ARCHIVE",
    help="Read an archive of `meshctl support` instead of the hosts.",
)
@log_timeout_option
@click.pass_obj
def why(
    options: Options,
    topology: Path | None,
    *,
    since: datetime | None,
    instance: str | None,
    archive: Path | None,
    timeout: float,
) -> int:
    """Merge the logs of all hosts into one timeline, with consequences grouped under their cause.

    The timeline includes the runs of meshctl and who started them. With -v, it shows the log messages behind each
    sentence. The command works while hosts are down, changes nothing and takes no lock.

    Exits with 0 whatever happened in the cluster, and with 4 if no host's logs could be read.
    """
    import asyncio

    from meshctl.cli.view.timeline import timeline_lines
    from meshctl.operations.support.archive import read_timeline
    from meshctl.topology import load

    if not archive:
        loaded = load(topology or existing_default_topology())
        timeline = asyncio.run(timeline_of(loaded, options, patience(loaded, timeout), since))
    elif not topology:
        timeline = read_timeline(archive)
        timeline = timeline.starting_at(since or timeline.since)
    else:
        raise click.UsageError("Pass either TOPOLOGY or --from ARCHIVE.")
    if instance is not None:
        timeline = timeline.of_instance(instance)
    if options.json:
        emit_json("why", timeline.model_dump(mode="json"))
    else:
        style, columns = coloured(sys.stdout), terminal_width(sys.stdout)
        lines = timeline_lines(timeline, style=style, columns=columns, evidence=bool(options.verbose))
        click.echo("\n".join(lines), color=True)
    return 0 if timeline.hosts_read else UNHEALTHY
