# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Asking before hosts are changed; for what can't be undone, the name of the cluster or host that it is about."""

import sys
from typing import TYPE_CHECKING

import click

from meshctl.cli.options import Options

if TYPE_CHECKING:
    from meshctl.engine.preview import Preview
    from meshctl.topology import Topology

yes_option = click.option("--yes", is_flag=True, help="Don't ask before changing hosts.")

DECLINED = "nothing was changed: you did not agree"


def must_ask(options: Options, *, yes: bool) -> bool:
    """Whether somebody has to agree. Without a terminal a lab needs nobody, and real hosts need --yes: UsageError."""
    from meshctl.errors import UsageError

    if yes or (options.lab is not None and not sys.stdin.isatty()):
        return False
    if not sys.stdin.isatty():
        raise UsageError(
            "this changes hosts, and there is no terminal to ask on",
            advice="Look at `meshctl plan` of this topology, then pass --yes.",
        )
    return True


def ask(options: Options, topology: "Topology", what: str) -> None:
    """One question before anything is reached. Raises UsageError when the answer is no."""
    from meshctl.errors import UsageError

    if must_ask(options, yes=False) and not click.confirm(_question(options, topology, what), err=True):
        raise UsageError(DECLINED)


async def agree(options: Options, topology: "Topology", preview: "Preview", more: str) -> None:
    """Show what would be changed, and ask; connections stay alive meanwhile. Raises UsageError when the answer is no.

    `more` is the command that shows every change.
    """
    from meshctl.cli.prompt.wiping import destroyed
    from meshctl.cli.view.diffs import overview
    from meshctl.cli.view.output import coloured, one_line

    style = coloured(sys.stderr)
    names = [node.name for node in topology.nodes]
    for line in overview(preview, names, style=style, more=more):
        click.echo(line, err=True, color=True)
    for line in destroyed(preview):
        click.echo(style(one_line(line), "red"), err=True, color=True)
    await confirm(options, topology, "Bootstrap")


async def confirm(options: Options, topology: "Topology", what: str) -> None:
    """Ask one question while the connections stay alive. Raises UsageError when the answer is no."""
    from meshctl.cli.prompt.asking import typed_line
    from meshctl.errors import UsageError

    click.echo(f"\n{_question(options, topology, what)} [y/N]: ", err=True, nl=False)
    typed = await typed_line()
    if not typed:  # Ctrl-D
        raise click.Abort
    if typed.strip().lower() not in {"y", "yes"}:
        raise UsageError(DECLINED)


async def confirm_by_name(name: str, yes: str | None, what: str, thing: str = "cluster") -> None:
    """Raise UsageError unless the operator has named the thing, as an option or by typing it."""
    from meshctl.errors import UsageError

    if why_not := await refusal(name, yes, what, thing):
        raise UsageError(why_not)


async def refusal(name: str, yes: str | None, what: str, thing: str = "cluster") -> str:
    """Why it may not be done; "" when the operator has named the thing, as an option or by typing it."""
    from meshctl.cli.prompt.asking import typed_line

    if yes is None and not sys.stdin.isatty():
        return f"nothing was changed, and there is no terminal to ask on: pass --yes {name}"
    if yes is None:
        click.echo(f"Type the {thing}'s name to {what}: ", err=True, nl=False)
        yes = (await typed_line()).strip()
    return "" if yes == name else f"nothing was changed: the {thing} is called {name}, not {yes!r}"


def _question(options: Options, topology: "Topology", what: str) -> str:
    where = f"lab {options.lab_name(topology)}" if options.lab is not None else "real hosts"
    hosts = ", ".join(f"{node.name} ({node.management})" for node in topology.nodes)
    return f"{what} cluster {topology.cluster} on {where} {hosts}?"
