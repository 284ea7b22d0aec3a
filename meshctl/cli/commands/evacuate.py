# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`evacuate` and `restore`: move everything off a host without an outage, and bring it back."""

from pathlib import Path

import click

from meshctl.cli.options import Options, named, node_argument, topology_argument
from meshctl.cli.prompt.consent import yes_option


@click.command(short_help="Move everything off a host, so that it can be switched off.")
@topology_argument
@node_argument
@yes_option
@click.pass_obj
def evacuate(options: Options, topology: Path, node: str, *, yes: bool) -> int:
    """Move instances and leaders away from a host, stop its OSDs and daemons in order, and route around it.

    First shows what will happen to each instance. Refuses (exit code 6) unless the cluster survives the maintenance and
    the other hosts have the memory. `meshctl restore` undoes it, before or after the host was switched off.

    When the host stays away for more than ten minutes, Ceph recreates its data on other hosts.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import announcement
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.evacuate import evacuation
    from meshctl.operations.forecast import Announced, forecast
    from meshctl.operations.operation import Steps
    from meshctl.topology import load

    loaded = load(topology)
    chosen = named(loaded, node)
    announce = announcement(options, loaded, f"Evacuate {node} of", yes=yes)
    steps = Announced(Steps(evacuation(roles_of(loaded), chosen)), lambda seen: forecast(seen, [chosen], []), announce)
    verdicts = (f"{node} is evacuated and can be switched off", f"{node} is not evacuated")
    return converge.run(converge.Job("evacuate", loaded, options, steps, f" {node}", verdicts))


@click.command(short_help="Undo an evacuation, or what an interrupted reboot left.")
@topology_argument
@node_argument
@yes_option
@click.pass_obj
def restore(options: Options, topology: Path, node: str, *, yes: bool) -> int:
    """Start what was stopped on a host, layer by layer, bring its instances back, and prove every layer.

    Undoes whatever an evacuation or an interrupted reboot has left, and changes nothing where nothing is left.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import announcement
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.evacuate import restoration
    from meshctl.operations.forecast import Announced, forecast
    from meshctl.operations.operation import Steps
    from meshctl.topology import load

    loaded = load(topology)
    chosen = named(loaded, node)
    announce = announcement(options, loaded, f"Restore {node} of", yes=yes)
    steps = Announced(Steps(restoration(roles_of(loaded), chosen)), lambda seen: forecast(seen, [], [chosen]), announce)
    return converge.run(converge.Job("restore", loaded, options, steps, f" {node}"))
