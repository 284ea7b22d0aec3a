# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The options that name a repository, a backup in it, and how many backups to keep."""

from collections.abc import Awaitable, Callable
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from meshctl.cli.options import Options

if TYPE_CHECKING:
    from meshctl.backup.repository.inventory import Inventory
    from meshctl.backup.repository.workers import Worker
    from meshctl.topology import Topology
    from meshctl.topology.timers import Retention

T = TypeVar("T")


class Place(click.Path):
    """A Path, or the text of a repository, whose URL a Path would alter."""

    def __init__(self, *, dir_okay: bool = False) -> None:
        super().__init__(path_type=Path, dir_okay=dir_okay)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return value if str(value).startswith("restic:") else super().convert(value, param, ctx)


def moment(text: str) -> datetime:
    from meshctl.backup.repository.inventory import parse_moment

    return parse_moment(text)


def retention(text: str) -> "int | Retention":
    from meshctl.topology.timers import Retention

    try:
        if "=" not in text and int(text) > 0:
            return int(text)
        return Retention(**{name.strip(): int(count) for name, count in (one.split("=") for one in text.split(","))})
    except ValueError:
        raise ValueError("a number from 1, or a list like last=3,days=7,weeks=4,months=12,years=1 expected") from None


def bandwidth(text: str) -> int:
    from pydantic import TypeAdapter

    from meshctl.topology.values import Bandwidth

    try:
        return int(TypeAdapter(Bandwidth).validate_python(text))
    except ValueError:
        raise ValueError("a rate like 40Mbit expected") from None


at_option = click.option(
    "--at",
    type=moment,
    metavar="DATE",
    help="From a repository, use the last backup up to this day or time in UTC, such as 2027-01-31T14:30.",
)


def refuse_for_archive(**given: object) -> None:
    """Raise UsageError if one of these options is set."""
    from meshctl.errors import UsageError

    if names := [name for name, value in given.items() if value]:
        raise UsageError(
            f"--{names[0]} needs a repository", advice="Name one as restic:REPOSITORY, or omit the option."
        )


def in_repository(
    options: Options,
    topology: "Topology | None",
    place: str,
    work: "Callable[[Worker, Inventory], Awaitable[T]]",
    *,
    repairs: bool = False,
) -> T:
    """Open a repository, and return the result of the work in it."""
    import asyncio

    from meshctl.backup.operations.reaching import open_repository
    from meshctl.backup.repository.access import access_for

    async def run() -> T:
        async with open_repository(options, topology, access_for(place, topology), repairs=repairs) as opened:
            return await work(*opened)

    return asyncio.run(run())
