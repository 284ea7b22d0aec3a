# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `shutdown` command, which switches off the whole cluster."""

from pathlib import Path

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import yes_option
from meshctl.cli.topology_path import topology_argument


@click.command(short_help="Stop all instances, then switch off all hosts.", epilog=examples("shutdown"))
@topology_argument
@yes_option
@click.pass_obj
def shutdown(options: Options, topology: Path, *, yes: bool) -> int:
    """Shut down the instances in reverse boot order, then Incus, OVN and Ceph, then the hosts.

    The command first lists the instances in that order. Hosts that are already off are skipped. When you switch the
    hosts on again, the cluster starts automatically and runs the same instances.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import announcement
    from meshctl.operations.forecast import Announced
    from meshctl.operations.shutdown import Shutdown
    from meshctl.topology import load

    loaded, operation = load(topology), Shutdown()
    announced = Announced(operation, operation.foresee, announcement(options, loaded, "Switch off", yes=yes))
    verdicts = ("all instances are stopped, and the hosts are switching off", f"{loaded.cluster} is not switched off")
    return converge.run(converge.Job("shutdown", loaded, options, announced, verdicts=verdicts, some=True))
