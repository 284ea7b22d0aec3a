# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `init` command, which writes a topology from the operator's answers or from an example."""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.examples import (
    SUMMARIES,
    complete_example,
    example_file,
    example_text,
    provide_certificate,
    provide_user_data,
    sample_certificates,
)
from meshctl.cli.files import new_file_errors, out_option, write_new
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.asking import Terminal
from meshctl.cli.prompt.interview import Given, interview
from meshctl.cli.prompt.login import login_options
from meshctl.cli.topology_path import default_topology
from meshctl.cli.view.hardware import hardware_summary
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.wrapping import echo, echo_lines
from meshctl.textfile import check_new

if TYPE_CHECKING:
    from meshctl.topology import Finding, Topology


@click.command(
    short_help="Create a topology from a few questions or an example.",
    epilog=examples("init", "init --example triangle"),
)
@out_option
@click.option(
    "--example",
    metavar="NAME",
    shell_complete=complete_example,
    help=f"Write an example topology instead of asking questions: {', '.join(SUMMARIES)}.",
)
@click.option("--name", help="Name of the cluster.")
@click.option(
    "--node", "nodes", multiple=True, metavar="[NAME=]ADDR", help="Management address of a host; repeat for each host."
)
@click.option(
    "--management-nic", metavar="NIC", help="NIC that has the management address on every host, such as eth0."
)
@click.option("--disk", "disks", multiple=True, metavar="NODE:PATH", help="Empty disk for Ceph; repeat for each disk.")
@click.option("--no-disks", is_flag=True, help="Do not configure any disks for Ceph yet.")
@click.option(
    "--cable",
    "cables",
    multiple=True,
    metavar="A:NIC=B:NIC",
    help="Cable between two hosts; repeat for each cable (default: a full mesh).",
)
@click.option("--uplink-parent", metavar="NIC", help="NIC that connects instances to the outside network (the uplink).")
@click.option("--uplink-gateway", metavar="ADDR/LEN", help="Router of the uplink network.")
@click.option("--uplink-range", metavar="FIRST-LAST", help="Addresses in the uplink network that OVN may use.")
@click.option("--lan/--no-lan", default=None, help="Let new instances get their addresses from the LAN's router.")
@click.option(
    "--loopbacks",
    metavar="PREFIX",
    help="Subnet that provides one loopback address per host (default: an unused subnet).",
)
@click.option("--links", metavar="PREFIX", help="Subnet that provides one /30 per cable (default: an unused subnet).")
@login_options
@click.pass_obj
def init(options: Options, /, out: Path | None, example: str | None, **given: Any) -> None:
    """Create a topology file from a few questions or from an example, without connecting to any host.

    Questions that you answer with options are skipped, and each answer is validated immediately. Without a terminal,
    either --example or both --node and --disk (or --no-disks) are required. Existing files are never overwritten.
    """
    if out:
        check_new(out)
    if example is None:
        _from_answers(options, given, out)
    elif any(given.values()):
        raise click.UsageError("--example cannot be combined with options that describe the cluster")
    else:
        _from_example(options, example, out)


def _from_answers(options: Options, given: dict[str, Any], out: Path | None) -> None:
    from datetime import UTC, datetime

    from meshctl.discover.answers import topology_text

    login = {key: value for key in ("user", "port", "identity") if (value := given.pop(key)) is not None}
    answers = interview(Given(**given, login=login), Terminal() if sys.stdin.isatty() else None)
    text = topology_text(answers, datetime.now(UTC).date().isoformat())
    _write_topology(options, text, out or _default_file(options, f"{answers.cluster}.yaml"))


def _from_example(options: Options, name: str, out: Path | None) -> None:
    example = example_file(name)
    out = out or _default_file(options, example.name)
    for sample in sample_certificates(example):
        echo(f"note: {provide_certificate(sample, out)}", err=True)
    for note in provide_user_data(example, out):
        echo(f"note: {note}", err=True)
    text = example_text(example, embed_certificates=out is None)
    _write_topology(options, text, out)
    echo("For real hosts, first edit the example's addresses, NICs and disks.", err=True)


def _default_file(options: Options, other: str) -> Path | None:
    """Return the file for the topology, or None for standard output. Ask only if the default name is taken."""
    if options.json or not sys.stdout.isatty():
        return None
    if not (errors := new_file_errors(str(default_topology()))):
        return default_topology()
    echo(errors[0], err=True)
    return Path(Terminal().ask("Write the topology to", other, new_file_errors)) if sys.stdin.isatty() else None


def _write_topology(options: Options, text: str, out: Path | None) -> None:
    from meshctl.topology import loads, warnings_of

    file = out or Path("FILE")
    topology, warnings = loads(text, file), warnings_of(text, file)
    if out:
        write_new(out, text)
    _show(options, topology, warnings, text, out)


def _show(options: Options, topology: "Topology", warnings: "Sequence[Finding]", text: str, out: Path | None) -> None:
    following = [options.line(command, topology) for command in ("validate", "bootstrap")]
    if options.json:
        emit_json("init", as_json(warnings, text, out, following))
    elif not out:
        click.echo(text, nl=False)
    for warning in warnings:
        echo(warning.at(topology.source), err=True)
    where = f"written to {out}" if out else "save it as FILE"
    warned = f"; {counted(len(warnings), 'warning')}" if warnings else ""
    echo(f"cluster {topology.cluster}, {hardware_summary(topology)}{warned}; {where}", err=True)
    echo_lines(["Next:", *(f"  {line}" for line in following)], err=True)


def as_json(warnings: "Sequence[Finding]", text: str, out: Path | None, following: Sequence[str]) -> dict[str, Any]:
    """Return the JSON output of `init`, without the `schema` key."""
    return {
        "file": str(out) if out else None,
        "topology": text,
        "warnings": [
            {"line": one.line, "column": one.column, "path": one.path, "message": one.message, "rule": one.rule}
            for one in warnings
        ],
        "next": list(following),
    }
