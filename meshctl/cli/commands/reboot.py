# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `reboot` command, which reboots one host at a time while the cluster stays available."""

from pathlib import Path

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, select_nodes
from meshctl.cli.prompt.consent import yes_option
from meshctl.cli.topology_path import topology_argument


@click.command(
    short_help="Reboot the hosts one at a time, moving their instances.",
    epilog=examples("reboot", "reboot node2", "reboot --if-needed --window 02:00-05:00"),
)
@topology_argument
@click.argument("named", nargs=-1, metavar="[NODE]...")
@click.option("--nodes", multiple=True, metavar="NODE", help="Reboot only these hosts; comma-separated or repeated.")
@click.option(
    "--if-needed",
    is_flag=True,
    help="Reboot only hosts with a newer kernel, replaced libraries or another pending change.",
)
@click.option(
    "--window",
    metavar="HH:MM-HH:MM",
    help="Begin a host's reboot only during these hours (local time of this machine).",
)
@yes_option
@click.pass_obj
def reboot(
    options: Options,
    topology: Path,
    *,
    named: tuple[str, ...],
    nodes: tuple[str, ...],
    if_needed: bool,
    window: str | None,
    yes: bool,
) -> int:
    """Reboot the hosts one at a time. Each host is evacuated, rebooted, checked and returned to service.

    Virtual machines migrate live where they can. A container restarts when it leaves its host, and again when it
    returns. The command first shows what will happen to each instance.

    An interrupted run resumes with the unfinished host. The command refuses (exit code 6) to reboot a host if the
    cluster cannot run without it, or if its instances do not fit on the other hosts. If the cluster has only one host,
    its instances are stopped and started again.
    """
    from meshctl.cli import converge
    from meshctl.cli.prompt.moves import AND_BACK, announcement
    from meshctl.operations.forecast import Announced
    from meshctl.operations.reboot import RebootHosts
    from meshctl.operations.single_host import OUTAGE
    from meshctl.operations.window import Window
    from meshctl.topology import load

    loaded, nodes = load(topology), (*named, *nodes)
    wanted = select_nodes(loaded, [name for names in nodes for name in names.split(",")])
    operation = RebootHosts(wanted, Window.parse(window) if window else None, if_needed=if_needed)
    how, remark = ("", OUTAGE) if loaded.is_single_host else (", one by one,", AND_BACK)
    question = f"Reboot {', '.join(node.name for node in wanted)}{' where needed' if if_needed else ''}{how} in"
    announced = Announced(operation, operation.foresee, announcement(options, loaded, question, yes=yes, remark=remark))
    words = [*(f" --nodes {name}" for name in nodes), *([" --if-needed"] if if_needed else [])]
    words += [f" --window {window}"] if window else []
    return converge.run(converge.Job("reboot", loaded, options, announced, "".join(words)))
