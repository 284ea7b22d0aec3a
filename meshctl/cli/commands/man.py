# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `man` command, which prints the manual page."""

import click

from meshctl.cli.helptext import examples


@click.command(short_help="Print the manual page.", epilog=examples("man | man -l -"))
def man() -> None:
    """Print the manual page meshctl(1) in roff format."""
    from meshctl.cli.manual import manual_page

    click.echo(manual_page(click.get_current_context().find_root().command), nl=False)
