# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`reboot`: one host after the other, each only when the cluster is whole and the window is open."""

from pathlib import Path

import click

from meshctl.cli.options import Options, chosen, topology_argument
from meshctl.cli.prompt.consent import yes_option


@click.command(short_help="Reboot the hosts one after the other, without an outage.")
@topology_argument
@click.option("--rolling", is_flag=True, expose_value=False, hidden=True, help="What reboot always does.")
@click.option("--nodes", multiple=True, metavar="NODE", help="Only this host; may be given more than once.")
@click.option("--if-needed", is_flag=True, help="Only hosts that need it (newer kernel, replaced libraries).")
@click.option("--window", metavar="HH:MM-HH:MM", help="Start no host outside of these hours of this machine's clock.")
@yes_option
@click.pass_obj
def reboot(
    options: Options,
    topology: Path,
    *,
    nodes: tuple[str, ...],
    if_needed: bool,
    window: str | None,
    yes: bool,
) -> int:
    """Evacuate each host in turn, reboot it, prove every layer, undo the evacuation, and only then go to the next.

    First shows what will happen to each instance. An interrupted run is continued with the host that it had begun.
    Refuses (exit code 6) to reboot a host that the cluster can't do without, or whose instances do not fit on the
    others. `--nodes a,b` works, too.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import AND_BACK, announcement
    from meshctl.operations.forecast import Announced
    from meshctl.operations.reboot import RebootHosts
    from meshctl.operations.window import Window
    from meshctl.topology import load

    loaded = load(topology)
    wanted = chosen(loaded, [name for names in nodes for name in names.split(",")])
    operation = RebootHosts(wanted, Window.parse(window) if window else None, if_needed=if_needed)
    question = f"Reboot {', '.join(node.name for node in wanted)}{' where needed' if if_needed else ''}, one by one, of"
    announced = Announced(
        operation, operation.foresee, announcement(options, loaded, question, yes=yes, remark=AND_BACK)
    )
    words = [*(f" --nodes {name}" for name in nodes), *([" --if-needed"] if if_needed else [])]
    words += [f" --window {window}"] if window else []
    return converge.run(converge.Job("reboot", loaded, options, announced, "".join(words)))
