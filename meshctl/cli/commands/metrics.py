# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `metrics` command, which exports the results of `status` and `doctor` to a monitoring system."""

from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path

import click

from meshctl.cli.examining import examination, patience, timeout_option
from meshctl.cli.files import rewrite
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json


@click.command(
    short_help="Print the cluster's health as Prometheus metrics.",
    epilog=examples("metrics --out meshctl.prom"),
)
@topology_argument
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write atomically to this file, for example for node_exporter's textfile collector.",
)
@timeout_option
@click.pass_obj
def metrics(options: Options, topology: Path, *, out: Path | None, timeout: float) -> int:
    """Print the state of roles, hosts, cables, quorums, fault tolerance and known issues as Prometheus metrics.

    Exits with 0 even if the cluster is unhealthy. This command changes nothing and takes no lock.
    """
    import asyncio

    from meshctl.condition.metrics import samples, text
    from meshctl.topology import load

    loaded = load(topology)
    seen = asyncio.run(examination(loaded, options, patience(loaded, timeout), activity=True))
    found = samples(seen, datetime.now(UTC))
    if out:
        rewrite(out, text(found), "--out")
    if options.json:
        emit_json("metrics", {"samples": [asdict(one) for one in found]})
    elif not out:
        click.echo(text(found), nl=False)
    return 0
