"""Parse a command line without running it."""

import click

from meshctl.cli.main import root


def context_of(words: list[str]) -> click.Context:
    """Return the context with which the selected command would run."""
    context = root.make_context("meshctl", list(words))
    while isinstance(context.command, click.Group):
        name, command, rest = context.command.resolve_command(context, [*context._protected_args, *context.args])
        context = command.make_context(name, rest, parent=context)
    return context
