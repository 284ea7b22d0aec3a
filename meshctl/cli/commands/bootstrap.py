# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `bootstrap` command, which builds the cluster, and the `verify` command, which only checks its health."""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

from meshctl.cli.helptext import examples
from meshctl.cli.limits import LimitedCommand, as_words, limit_options, limits_of, skip_instances_option
from meshctl.cli.options import Options, Seconds, accept_new_option
from meshctl.cli.prompt.adoption import adopt_option, ask_to_adopt
from meshctl.cli.prompt.consent import confirm_bootstrap, must_ask, yes_option
from meshctl.cli.prompt.wiping import as_options, named_disks, wipe_option
from meshctl.cli.run_report import RunReport, report_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.entrance import LABEL, remote_access_hint
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.engine.preview import Preview


@click.command(
    cls=LimitedCommand,
    short_help="Build the cluster, or apply changes to its topology.",
    epilog=examples("bootstrap", "bootstrap --only frr --node node2"),
)
@topology_argument
@yes_option
@limit_options
@skip_instances_option
@wipe_option
@adopt_option
@accept_new_option
@report_option
@click.pass_obj
def bootstrap(
    options: Options,
    /,
    topology: Path,
    *,
    yes: bool,
    accept_new: bool,
    adopt_incus: bool,
    skip_instances: bool,
    report: Path | None,
    **chosen: tuple[str, ...],
) -> int:
    """Configure the hosts as a cluster. Each layer, such as Ceph, must work before the next is set up.

    The command shows what would change and asks for confirmation. It is safe to run again at any time: correct settings
    are left alone, and an interrupted run is resumed.
    """
    from meshctl.cli import converge
    from meshctl.operations.bootstrap import Bootstrap
    from meshctl.topology import load, warnings

    loaded = load(topology)
    for warning in warnings(topology):
        echo(warning.at(topology), err=True)
    limits = limits_of(loaded, chosen["only"], chosen["node"], skip_instances=skip_instances)
    disks = named_disks(loaded, chosen["wipe"], limits)
    words = as_words(limits) + (" --adopt-incus" if adopt_incus else "")

    async def ask(preview: "Preview") -> None:
        await confirm_bootstrap(options, loaded, preview, options.line("plan", loaded, f"{words}{as_options(disks)}"))

    part = f"the selected part of {loaded.cluster}"
    operation = Bootstrap(
        limits,
        ask if must_ask(options, yes=yes) else None,
        adopt_incus,
        partial(ask_to_adopt, loaded.cluster),
        lambda text: echo(f"warning: {text}", err=True),
    )
    job = converge.Job(
        "bootstrap",
        loaded,
        options,
        operation,
        arguments=words,
        verdicts=(f"{part} is configured", f"{part} is not fully configured") if limits.narrow else None,
        accept_new=accept_new,
        majority=limits.roles == {"incus_instances"} and not limits.nodes,
        wipe=disks,
        page=RunReport(report, loaded.cluster, "bootstrap") if report else None,
    )
    code = converge.run(job)
    if not options.json and (how := remote_access_hint(options, loaded, operation.entrance)):
        echo(f"{LABEL}{how}")
    return code


@click.command(short_help="Run the health check of every layer.", epilog=examples("verify --wait 60"))
@topology_argument
@click.option(
    "--wait",
    type=Seconds(0),
    metavar="SECONDS",
    default=10.0,
    show_default=True,
    help="How long a role may take to become healthy. If given, it also applies to hosts that are still booting.",
)
@accept_new_option
@click.pass_obj
def verify(options: Options, topology: Path, *, wait: float, accept_new: bool) -> int:
    """Check that every cluster layer, such as OVN or Ceph, works. This command changes nothing on any host."""
    from meshctl.cli import converge
    from meshctl.operations.bootstrap import Verify
    from meshctl.topology import load

    loaded = load(topology)
    given = click.get_current_context().get_parameter_source("wait") is not ParameterSource.DEFAULT
    if given and wait > loaded.ssh.connect_timeout:
        loaded = replace(loaded, ssh=loaded.ssh.model_copy(update={"connect_timeout": wait}))
    return converge.run(
        converge.Job(
            "verify", loaded, options, Verify(wait if given else loaded.timeouts.stretched(wait)), accept_new=accept_new
        )
    )
