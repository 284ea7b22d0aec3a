# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Ask for confirmation before changing hosts.

To confirm an irreversible action, the operator must type the name of the affected cluster, host or disk.
"""

import sys
from typing import TYPE_CHECKING

import click

from meshctl.cli.options import Options
from meshctl.cli.view.wrapping import echo, wrap_prompt

if TYPE_CHECKING:
    from meshctl.engine.preview import Preview
    from meshctl.topology import Topology

yes_option = click.option("--yes", is_flag=True, help="Do not ask for confirmation before changing hosts.")

DECLINED = "nothing was changed: you did not confirm"


def must_ask(options: Options, *, yes: bool) -> bool:
    """Return whether the operator must be asked for confirmation.

    If there is no terminal and --yes was not given, return False for a lab and raise UsageError for real hosts.
    """
    from meshctl.errors import UsageError

    if yes or (options.lab is not None and not sys.stdin.isatty()):
        return False
    if not sys.stdin.isatty():
        raise UsageError(
            "this command changes hosts, and there is no terminal to ask for confirmation",
            advice="Review the output of `meshctl plan` for this topology, then pass --yes.",
        )
    return True


def ask(options: Options, topology: "Topology", what: str) -> None:
    """Ask for confirmation before connecting to the hosts. Raises UsageError if the operator declines."""
    from meshctl.errors import UsageError

    if must_ask(options, yes=False) and not click.confirm(_question(options, topology, what), err=True):
        raise UsageError(DECLINED)


async def confirm_bootstrap(options: Options, topology: "Topology", preview: "Preview", more: str) -> None:
    """Summarize the changes of a bootstrap and ask for confirmation. Raises UsageError if the operator declines.

    `more` is the command that shows every change. The SSH connections stay alive during the prompt.
    """
    from meshctl.cli.prompt.wiping import wipe_warnings
    from meshctl.cli.view.diffs import overview
    from meshctl.cli.view.output import coloured, one_line

    style = coloured(sys.stderr)
    names = [node.name for node in topology.nodes]
    for line in overview(preview, names, style=style, more=more):
        echo(line, err=True)
    for line in preview.creations:
        echo(one_line(line), err=True)
    for line in wipe_warnings(preview):
        echo(style(one_line(line), "red"), err=True)
    await confirm(options, topology, "Bootstrap")


async def confirm(options: Options, topology: "Topology", what: str) -> None:
    """Ask for confirmation while keeping the SSH connections alive. Raises UsageError if the operator declines."""
    from meshctl.cli.prompt.asking import typed_line
    from meshctl.errors import UsageError

    click.echo(f"\n{_question(options, topology, what)} [y/N]: ", err=True, nl=False)
    typed = await typed_line()
    if not typed:  # Ctrl-D
        raise click.Abort
    if typed.strip().lower() not in {"y", "yes"}:
        raise UsageError(DECLINED)


async def confirm_by_name(name: str, yes: str | None, what: str, thing: str = "cluster") -> None:
    """Raise UsageError unless the operator confirms by typing `name` or passing it to --yes."""
    from meshctl.errors import UsageError

    if why_not := await refusal(name, yes, what, thing):
        raise UsageError(why_not)


async def refusal(name: str, yes: str | None, what: str, thing: str = "cluster") -> str:
    """Ask the operator to type `name` unless --yes is given. Return an error message, or "" if the name matches."""
    from meshctl.cli.prompt.asking import typed_line

    if yes is None and not sys.stdin.isatty():
        return f"nothing was changed, because there is no terminal to ask for confirmation: pass --yes {name}"
    if yes is None:
        click.echo(wrap_prompt(f"Type the {thing}'s name to {what}:") + " ", err=True, nl=False)
        yes = (await typed_line()).strip()
    return "" if yes == name else f"nothing was changed: the {thing} is called {name}, not {yes!r}"


def _question(options: Options, topology: "Topology", what: str) -> str:
    where = f"lab {options.lab_name(topology)}" if options.lab is not None else "real hosts"
    hosts = ", ".join(f"{node.name} ({node.management})" for node in topology.nodes)
    return wrap_prompt(f"{what} cluster {topology.cluster} on {where} {hosts}?")
