# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The root command, and the one place where an outcome becomes an exit code."""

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
    importing,
    init,
    lab,
    metrics,
    plan,
    reboot,
    recover,
    remove,
    replace,
    restore,
    shutdown,
    state,
    status,
    topology,
    unlock,
    upgrade,
)
from meshctl.cli.options import COMMON, Group, spell_out_lab
from meshctl.cli.view import output

_JSON = re.compile(r"(^| )(-o|--output)[ =]?json( |$)")


class _Root(Group):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """As click does, see Group.resolve_command."""
        ctx.meta[__name__] = " ".join(args)
        return super().parse_args(ctx, spell_out_lab(self, args))

    def invoke(self, ctx: click.Context) -> Any:
        """As click does; where JSON was asked for and none printed, an error is the one object on standard output."""
        try:
            return super().invoke(ctx)
        except click.exceptions.Exit:
            raise
        except Exception as error:
            unread = isinstance(error, click.UsageError)  # what stands further right isn't known yet
            if (ctx.obj.json or (unread and _JSON.search(ctx.meta[__name__]))) and not output.emitted(ctx):
                from meshctl.cli import failures

                output.emit_json("error", failures.document(error))
            raise


@click.group(
    cls=_Root, params=[*COMMON], context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100}
)
@click.version_option(__version__, message="%(prog)s %(version)s")
def root() -> None:
    """Directly wired Linux hosts become one hyperconverged cluster: OSPF, OVN, Ceph, Incus.

    TOPOLOGY is the file that describes the cluster, for example topologies/triangle.yaml. Each command takes the
    options below as well.
    """


for _command in (
    *(init.init, discover.discover, topology.validate, topology.schema, topology.render),
    importing.import_,
    *(plan.plan, bootstrap.bootstrap, bootstrap.verify, status.status, doctor.doctor, access.access, unlock.unlock),
    *(evacuate.evacuate, evacuate.restore, reboot.reboot, replace.replace, disk.group, add.add, remove.remove),
    *(shutdown.shutdown, upgrade.upgrade, metrics.metrics, alerts.group),
    *(backup.backup, restore.restore_backup, extract.extract, recover.recover, destroy.destroy),
    *(certify.certify, certs.group, state.group, lab.group, completion.completion),
):
    root.add_command(_command)


def run(argv: Sequence[str]) -> int:
    """Do what the command line says; returns the exit code and never raises, SystemExit aside."""
    try:
        code = root.main(args=list(argv), prog_name="meshctl", standalone_mode=False)
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001  (this is where every one ends as a sentence)
        from meshctl.cli import failures

        return failures.report(error, sys.stderr)
    return code if isinstance(code, int) else 0
