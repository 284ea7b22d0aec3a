# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `power` command, which switches hosts on and off through their BMCs."""

import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, Seconds, node_argument, node_named
from meshctl.cli.prompt.consent import DECLINED, yes_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo, wrap_prompt

if TYPE_CHECKING:
    from meshctl.errors import HostError
    from meshctl.topology import Node

_REQUEST_TIMEOUT = 30


@click.command(
    short_help="Switch hosts on or off through their BMCs.",
    epilog=examples("power all status", "power all on", "power node2 cycle --force"),
)
@topology_argument
@node_argument
@click.argument("action", type=click.Choice(["on", "off", "cycle", "status"]))
@click.option("--force", is_flag=True, help="Cut the power instead of shutting the host down.")
@click.option(
    "--wait", type=Seconds(0.1), default=600, show_default=True, metavar="SECONDS", help="How long switching may take."
)
@yes_option
@click.pass_obj
def power(options: Options, topology: Path, node: str, action: str, *, force: bool, wait: float, yes: bool) -> int:
    """Show or change the power state of NODE, or of every host if NODE is `all`.

    `off` lets the operating system shut down, and `cycle` is `off` followed by `on`. Neither moves instances away or
    checks that the cluster survives, so use `reboot` or `shutdown` for hosts that still respond.
    """
    from meshctl.services.redfish import OFF, ON, Redfish, on_each
    from meshctl.topology import load

    stops = action in {"off", "cycle"}
    if options.lab is not None:
        raise click.UsageError("The hosts of a lab have no BMC. See `meshctl lab --help`.")
    if force and not stops:
        raise click.UsageError("--force applies only to `off` and `cycle`.")
    loaded = load(topology)
    everyone = node == "all" and all(one.name != node for one in loaded.nodes)
    nodes = loaded.nodes if everyone else (node_named(loaded, node),)
    read_state = partial(Redfish.state, seconds=min(wait, _REQUEST_TIMEOUT))
    if stops:
        _raise_errors(on_each(loaded, nodes, read_state, _REQUEST_TIMEOUT))
        if not yes:
            _confirm(loaded.cluster, nodes, action, force=force)

    def switch(bmc: Redfish) -> str:
        if stops:
            bmc.switch_off(wait, force=force)
        if action == "off":
            return OFF
        bmc.switch_on(wait)
        return ON

    if action != "status" and not options.json:
        echo(f"Waiting up to {wait:g} s for the power state", err=True)
    _report(options, on_each(loaded, nodes, read_state if action == "status" else switch, _REQUEST_TIMEOUT))
    if action in {"on", "cycle"} and not options.json:
        echo(f"To wait until the cluster works, run:\n  {options.line('verify', loaded, ' --wait 600')}")
    return 0


def _confirm(cluster: str, nodes: "Sequence[Node]", action: str, *, force: bool) -> None:
    from meshctl.errors import UsageError

    if not sys.stdin.isatty():
        raise UsageError("there is no terminal to ask for confirmation", advice="Pass --yes.")
    verb = "Cut the power of" if force else "Shut down"
    again = ", and switch on again" if action == "cycle" else ""
    hosts = ", ".join(node.name for node in nodes)
    question = f"{verb} {hosts} of cluster {cluster} with all running instances{again}?"
    if not click.confirm(wrap_prompt(question), err=True):
        raise UsageError(DECLINED)


def _report(options: Options, results: "Mapping[str, str | HostError]") -> None:
    states = {name: result if isinstance(result, str) else "unknown" for name, result in results.items()}
    errors = [result for result in results.values() if not isinstance(result, str)]
    if options.json:
        listed = [{"host": error.host, "what": error.message, "advice": error.advice} for error in errors]
        emit_json("power", {"ok": not errors, "power": states, "errors": listed})
    else:
        click.echo(columns(list(states.items()), indent=""))
    _raise_errors(results)


def _raise_errors(results: "Mapping[str, str | HostError]") -> None:
    if errors := [result for result in results.values() if not isinstance(result, str)]:
        raise ExceptionGroup("requests to BMCs failed", errors)
