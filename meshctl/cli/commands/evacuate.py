# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `evacuate` and `restore` commands, which take a host out of service and return it to service."""

from pathlib import Path

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_argument, node_named
from meshctl.cli.prompt.consent import yes_option
from meshctl.cli.topology_path import topology_argument


@click.command(short_help="Take a host out of service for maintenance.", epilog=examples("evacuate node2"))
@topology_argument
@node_argument
@yes_option
@click.pass_obj
def evacuate(options: Options, topology: Path, node: str, *, yes: bool) -> int:
    """Take a host out of service, so that it can be switched off for maintenance.

    Instances and database leadership move to other hosts. The host's OSDs and daemons are stopped cleanly, and traffic
    is routed around the host.

    The command first shows what will happen to each instance. It refuses (exit code 6) if the cluster cannot run
    without the host or the other hosts lack memory. `meshctl restore` undoes the evacuation, whether or not the host
    was switched off in between.

    If the host is out of service for more than ten minutes, Ceph recreates the host's replicas on other hosts.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import announcement
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.evacuate import evacuation
    from meshctl.operations.forecast import Announced, forecast
    from meshctl.operations.operation import Steps
    from meshctl.topology import load

    loaded = load(topology)
    chosen = node_named(loaded, node)
    announce = announcement(options, loaded, f"Evacuate {node} of", yes=yes)
    steps = Announced(Steps(evacuation(roles_of(loaded), chosen)), lambda seen: forecast(seen, [chosen], []), announce)
    verdicts = (f"{node} is evacuated and can be switched off", f"{node} is not evacuated")
    return converge.run(converge.Job("evacuate", loaded, options, steps, f" {node}", verdicts))


@click.command(short_help="Return a host to service after maintenance.", epilog=examples("restore node2"))
@topology_argument
@node_argument
@yes_option
@click.pass_obj
def restore(options: Options, topology: Path, node: str, *, yes: bool) -> int:
    """Start the stopped services of a host, move its instances back, and check the cluster's health.

    This undoes an evacuation or cleans up after an interrupted reboot. A host that is in service is not changed.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import announcement
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.evacuate import restoration
    from meshctl.operations.forecast import Announced, forecast
    from meshctl.operations.operation import Steps
    from meshctl.topology import load

    loaded = load(topology)
    chosen = node_named(loaded, node)
    announce = announcement(options, loaded, f"Restore {node} of", yes=yes)
    steps = Announced(Steps(restoration(roles_of(loaded), chosen)), lambda seen: forecast(seen, [], [chosen]), announce)
    return converge.run(converge.Job("restore", loaded, options, steps, f" {node}"))
