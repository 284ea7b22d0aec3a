# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `--adopt-incus` option, and the question that is asked in a terminal without it."""

from typing import TYPE_CHECKING

import click

from meshctl.cli.view.output import one_line
from meshctl.cli.view.wrapping import echo, wrap_prompt

if TYPE_CHECKING:
    from meshctl.contract.role import Problem

adopt_option = click.option(
    "--adopt-incus",
    is_flag=True,
    help="Let a standalone Incus on the first host become the first member and keep its instances.",
)


async def ask_to_adopt(cluster: str, problem: "Problem") -> bool:
    """Describe the standalone server, and return whether the operator wants it to become the first member."""
    from meshctl.cli.prompt.asking import typed_line

    echo(f"{problem.host}: {one_line(problem.what)}.", err=True)
    echo(
        "It can become the first member of the cluster. Its instances keep running, with their data and networks. "
        "It gets a new server certificate, and it cannot become standalone again.",
        err=True,
    )
    question = wrap_prompt(f"Use {problem.host} as the first member of cluster {cluster} and keep its instances?")
    click.echo(f"{question} [y/N]: ", err=True, nl=False)
    return (await typed_line()).strip().lower() in {"y", "yes"}
