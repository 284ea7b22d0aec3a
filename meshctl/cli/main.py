# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The top-level `meshctl` command, which runs a subcommand and converts its result to an exit code."""

import re
import sys
from collections.abc import Sequence
from typing import Any

import click

from meshctl import __version__
from meshctl.cli.commands import (
    access,
    add,
    alerts,
    backup,
    bootstrap,
    certify,
    certs,
    completion,
    destroy,
    discover,
    disk,
    doctor,
    evacuate,
    extract,
    graph,
    importing,
    init,
    installer,
    instance,
    lab,
    man,
    metrics,
    plan,
    power,
    reboot,
    recover,
    rehearse,
    remove,
    replace,
    repository,
    restore,
    shutdown,
    state,
    status,
    support,
    topology,
    unlock,
    upgrade,
    why,
)
from meshctl.cli.helptext import examples
from meshctl.cli.options import COMMON, Group, spell_out_lab
from meshctl.cli.view import output
from meshctl.reminders import Reminders, reminding

TASKS: dict[str, tuple[click.Command, ...]] = {
    "Write a topology": (
        init.init,
        discover.discover,
        topology.validate,
        graph.graph,
        topology.render,
        importing.import_,
    ),
    "Build and use the cluster": (
        installer.installer,
        plan.plan,
        bootstrap.bootstrap,
        bootstrap.verify,
        access.access,
        instance.group,
    ),
    "Monitor and diagnose": (
        status.status,
        doctor.doctor,
        why.why,
        metrics.metrics,
        alerts.group,
        certify.certify,
        support.support,
    ),
    "Maintain the cluster": (
        rehearse.rehearse,
        reboot.reboot,
        upgrade.upgrade,
        evacuate.evacuate,
        evacuate.restore,
        shutdown.shutdown,
        power.power,
        certs.group,
        unlock.unlock,
    ),
    "Add and remove hardware": (add.add, replace.replace, remove.remove, disk.group, destroy.destroy),
    "Back up and recover": (
        backup.backup,
        restore.restore_backup,
        extract.extract,
        repository.group,
        recover.recover,
        state.group,
    ),
    "Tools for this machine": (lab.group, topology.schema, completion.completion, man.man),
}
"""All commands, grouped by task as `--help` and the manual page list them."""

_JSON = re.compile(r"(^| )(-o|--output)[ =]?json( |$)")


class _Root(Group):
    tasks = TASKS

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands under one heading per task."""
        width = max(map(len, self.commands))
        for task, commands in TASKS.items():
            with formatter.section(task):
                formatter.write_dl([(f"{cmd.name:{width}}", cmd.get_short_help_str(limit=60)) for cmd in commands])

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Save the command line for error handling, and replace `--lab` with `--lab=` before parsing."""
        ctx.meta[__name__] = " ".join(args)
        return super().parse_args(ctx, spell_out_lab(self, args))

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command. If it fails before printing the requested JSON, print the error as JSON."""
        try:
            return super().invoke(ctx)
        except click.exceptions.Exit:
            raise
        except Exception as error:
            unread = isinstance(error, click.UsageError)  # Parsing may have stopped before `-o json`.
            if (ctx.obj.json or (unread and _JSON.search(ctx.meta[__name__]))) and not output.emitted(ctx):
                from meshctl.cli import failures

                output.emit_json("error", failures.document(error))
            raise


@click.group(
    cls=_Root,
    params=[*COMMON],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    epilog=examples("init", "bootstrap", "status"),
)
@click.version_option(__version__, message="%(prog)s %(version)s")
def root() -> None:
    """Turn directly cabled Linux hosts into a hyperconverged cluster with OSPF, OVN, Ceph and Incus.

    Most commands take a TOPOLOGY, the YAML file that describes the cluster. Its default is $MESHCTL_TOPOLOGY, and then
    meshctl.yaml in the current directory. The options below are accepted before or after any command. Run `meshctl
    COMMAND --help` for details and examples.
    """


for _commands in TASKS.values():
    for _command in _commands:
        root.add_command(_command)


def run(argv: Sequence[str]) -> int:
    """Run a command line and return its exit code. Raises nothing except SystemExit."""
    try:
        with reminding(Reminders(lambda line: click.echo(output.one_line(line), err=True))):
            code = root.main(args=list(argv), prog_name="meshctl", standalone_mode=False)
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001  (every exception is reported here)
        from meshctl.cli import failures

        return failures.report(error, sys.stderr)
    return code if isinstance(code, int) else 0
